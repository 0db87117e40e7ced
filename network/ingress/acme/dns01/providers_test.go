package dns01

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// The credentials of these tests are base64, as a TSIG secret has to be.
const right, wrong = "cmlnaHQtY3JlZGVudGlhbA==", "d3JvbmctY3JlZGVudGlhbA=="

func file(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(name, []byte(text), 0o700))
	return name
}

// values are the TXT records of a provider, as "NAME VALUE".
type values struct{ sync.Map }

func (v *values) String() string {
	var all []string
	for record := range v.Range {
		all = append(all, record.(string))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// conforms is what every provider has to do. with makes one that has these credentials.
func conforms(t *testing.T, has fmt.Stringer, with func(credentials string) Provider, refusal string) {
	one, two := Record{"example.test.", "_acme-challenge.example.test.", "-one"}, Record{"example.test.", "_acme-challenge.example.test.", "two"}
	p := with(right)
	must(t, p.Add(t.Context(), one))
	must(t, p.Add(t.Context(), two))
	if got := has.String(); got != "_acme-challenge.example.test. -one, _acme-challenge.example.test. two" {
		t.Errorf("after adding two values: %s", got)
	}
	must(t, p.Remove(t.Context(), one))
	must(t, p.Remove(t.Context(), one))
	for _, err := range []error{with(wrong).Add(t.Context(), one), with(wrong).Remove(t.Context(), two)} {
		if err == nil || !strings.Contains(err.Error(), refusal) || strings.Contains(err.Error(), wrong) {
			t.Errorf("with wrong credentials: %v, want %q without them", err, refusal)
		}
	}
	if got := has.String(); got != "_acme-challenge.example.test. two" {
		t.Errorf("after removing one: %s", got)
	}
}

// cloudflareMock answers every request itself, as the API's documentation says. It opens no connection.
type cloudflareMock struct {
	values
	searchFails bool
}

func (m *cloudflareMock) RoundTrip(r *http.Request) (*http.Response, error) {
	w, query := httptest.NewRecorder(), r.URL.Query()
	answer := func(code int, key string, v any) (*http.Response, error) {
		w.WriteHeader(code)
		err := json.NewEncoder(w).Encode(map[string]any{"success": code == http.StatusOK, key: v})
		return w.Result(), err
	}
	record := func(name, value string) map[string]any {
		return map[string]any{"id": value, "type": "TXT", "name": name, "content": `"` + value + `"`}
	}
	switch at := strings.TrimPrefix(r.URL.Path, "/client/v4/zones"); {
	case r.Header.Get("Authorization") != "Bearer "+right:
		return answer(403, "errors", []any{map[string]any{"code": 9109, "message": "Invalid access token " + r.Header.Get("Authorization")}})
	case at == "" && query.Get("name") == "example.test":
		return answer(200, "result", []any{map[string]any{"id": "z", "name": "example.test"}})
	case at == "/z/dns_records" && r.Method == http.MethodPost:
		var made struct{ Name, Content string }
		if err := json.NewDecoder(r.Body).Decode(&made); err != nil {
			return nil, err
		}
		m.Store(made.Name+".example.test. "+strings.Trim(made.Content, `"`), true)
		return answer(200, "result", record(made.Name+".example.test", strings.Trim(made.Content, `"`)))
	case at == "/z/dns_records" && !m.searchFails:
		if _, ok := m.Load(dns.Fqdn(query.Get("name")) + " " + query.Get("content.contains")); ok {
			return answer(200, "result", []any{record(query.Get("name"), query.Get("content.contains"))})
		}
		return answer(200, "result", []any{})
	case r.Method == http.MethodDelete:
		m.Delete("_acme-challenge.example.test. " + filepath.Base(at))
		return answer(200, "result", map[string]any{"id": filepath.Base(at)})
	}
	return answer(429, "errors", []any{map[string]any{"code": 971, "message": "Please wait"}})
}

func TestCloudflare(t *testing.T) {
	mock := &cloudflareMock{}
	with := func(token string) Provider {
		return Cloudflare{TokenFile: file(t, "\ufeff"+token+"\r\n"), Client: &http.Client{Transport: mock}}
	}
	conforms(t, mock, with, "Invalid access token")
	mock.searchFails = true
	if with(right).Remove(t.Context(), Record{"example.test.", "_acme-challenge.example.test.", "two"}) == nil {
		t.Error("a record that could not be looked for counts as removed")
	}
	if err := (Cloudflare{TokenFile: file(t, "token = "+right)}).Validate(); err == nil || strings.Contains(err.Error(), right) {
		t.Errorf("a file with more than the token: %v", err)
	}
}

func TestRFC2136(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	has := &values{}
	server := &dns.Server{Listener: l, TsigSecret: map[string]string{"acme.": right}, MsgAcceptFunc: func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept }}
	server.Handler = dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) {
		answer := new(dns.Msg).SetReply(r).SetTsig("acme.", dns.HmacSHA256, fudge, time.Now().Unix())
		switch txt := r.Ns[0].(*dns.TXT); {
		case r.IsTsig() == nil || w.TsigStatus() != nil:
			answer.Rcode, answer.IsTsig().Error = dns.RcodeNotAuth, dns.RcodeBadSig
		case txt.Hdr.Class == dns.ClassNONE:
			has.Delete(txt.Hdr.Name + " " + txt.Txt[0])
		default:
			has.Store(txt.Hdr.Name+" "+txt.Txt[0], true)
		}
		_ = w.WriteMsg(answer) // the client's test fails
	})
	go server.ActivateAndServe()
	conforms(t, has, func(secret string) Provider {
		return RFC2136{Server: l.Addr().String(), KeyFile: file(t, "key \"ACME\" {\n\talgorithm hmac-sha256;\n\tsecret \""+secret+"\";\n};\n")}
	}, "BADSIG: the key's name")
	for text, good := range map[string]bool{
		"hmac-sha512:acme:" + right: true, "# the key for acme\nkey acme { algorithm hmac-sha256; secret \"" + right + "\"; };": true,
		right: false, "hmac-md5:acme:" + right: false, right + ":acme:" + right: false, "hmac-sha256:acme:!" + right: false, "": false,
	} {
		if err := (RFC2136{KeyFile: file(t, text)}).Validate(); (err == nil) != good || err != nil && strings.Contains(err.Error(), right) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// directory has a file for each record.
type directory string

func (d directory) String() string {
	names, _ := filepath.Glob(string(d) + "/*") // the pattern is good
	return strings.ReplaceAll(strings.Join(names, ", "), string(d)+"/", "")
}

func TestHook(t *testing.T) {
	t.Setenv("ROOKERY_TOKEN", "the daemon's")
	dir := t.TempDir()
	program := file(t, `#!/bin/sh
cat "$ROOKERY_DNS_SECRET_FILE"; cat "$ROOKERY_DNS_SECRET_FILE" >&2
[ "$(cat "$ROOKERY_DNS_SECRET_FILE") $ROOKERY_DNS_ZONE$ROOKERY_TOKEN" = "`+right+` example.test." ] || exit 3
case $1 in present) touch "`+dir+`/$2 $3";; cleanup) rm -f "`+dir+`/$2 $3";; esac
`)
	conforms(t, directory(dir), func(secret string) Provider { return Hook{Program: program, SecretFile: file(t, secret)} }, "exit status 3")
	for _, bad := range []string{"hook", dir, dir + "/none"} {
		if (Hook{Program: bad}).Validate() == nil {
			t.Errorf("%s is taken for a program", bad)
		}
	}
}

func TestHookAsPeopleSaveIt(t *testing.T) {
	for script, want := range map[string]string{
		"#!/bin/sh -e\n": "", "#!/bin/sh\r\n": "Windows", "\ufeff#!/bin/sh\n": "byte order mark", "true\n": "#!/bin/sh", "#!/no/sh\n": "interpreter",
	} {
		path := file(t, script)
		if err := os.Chmod(path, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := (Hook{Program: path}).Validate(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", script, err, want)
		}
	}
}

func TestCredentialsInUTF16(t *testing.T) {
	if got, err := readSecret(file(t, "\xff\xfea\x00b\x00\r\x00\n\x00")); got != "ab" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
