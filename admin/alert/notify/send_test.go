package notify

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/alert/plan"
	"github.com/rundigitalplatform/rookery/test/receiver"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func parse(t *testing.T, format string, args ...any) *Settings {
	s, err := Parse(fmt.Appendf(nil, format, args...), nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// message has what a pod could say to confuse a header, a chat or a terminal.
func message() Message {
	return Message{ID: "m1", Kind: KindAlert, Site: "Bäckerei", Sender: "h1", Critical: 1, Events: []plan.Event{{
		ID: "e1", State: plan.Began, Problem: plan.Problem{
			ID: "pod/a", Severity: plan.Critical, What: "down\r\nX-Extra: 1\x1b <!channel> @all", Do: "start it", Since: time.Unix(86400, 0),
		},
	}}}
}

const (
	wantTitle = "[Bäckerei] CRITICAL: down  X-Extra: 1\\x1b <!channel> @all"
	wantBody  = "CRITICAL: down  X-Extra: 1\\x1b <!channel> @all (since 1970-01-02 00:00:00 UTC)\n  What to do: start it\n"
)

func TestWebhookNtfyAndHeartbeat(t *testing.T) {
	l := listen(t)
	got := receiver.ServeHTTP(t, l)
	s := parse(t, `
receivers:
- {name: hook, webhook: {url: {secretKey: url}, token: {secretKey: token}, headers: {X-Team: ops}}}
- {name: phone, ntfy: {url: "http://%s/topic"}}
heartbeat: {url: "http://%[1]s/ping?a=b"}`, l.Addr())
	secret := Secret{"url": fmt.Appendf(nil, "http://%s/hook\n", l.Addr()), "token": []byte("t\n")}
	for _, name := range []string{"hook", "phone", ""} {
		if f := s.Send(t.Context(), name, secret, message()); f != nil {
			t.Fatal(f)
		}
	}
	hook, phone, beat := got.Requests()[0], got.Requests()[1], got.Requests()[2]
	if hook.Header.Get("Authorization") != "Bearer t" || hook.Header.Get("X-Team") != "ops" || hook.Alert.Events[0].Problem.Do != "start it" ||
		!strings.Contains(hook.Alert.Text, "&lt;!channel&gt; @\u200ball") {
		t.Errorf("webhook: %+v", hook)
	}
	title, err := new(mime.WordDecoder).DecodeHeader(phone.Header.Get("Title"))
	if err != nil || title != "[Bäckerei] CRITICAL" || phone.Header.Get("Priority") != "urgent" ||
		!strings.HasPrefix("CRITICAL: "+phone.Body, wantBody) {
		t.Errorf("ntfy: %q, %v, %+v", title, err, phone)
	}
	if beat.Method != "GET" || beat.URL.RawQuery != "a=b&critical=1&site=B%C3%A4ckerei&warning=0" {
		t.Errorf("heartbeat: %+v", beat)
	}
}

// certificate returns a server's TLS configuration for 127.0.0.1, and its CA.
func certificate(server *httptest.Server) (*tls.Config, []byte) {
	return &tls.Config{Certificates: server.TLS.Certificates}, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
}

func TestFailuresKeepSecrets(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/hunter2/moved":
			http.Redirect(w, r, "/hunter2/ok", http.StatusTemporaryRedirect)
		case "/hunter2/refused":
			http.Error(w, r.Header.Get("Authorization"), http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	_, ca := certificate(server)
	for _, c := range []struct{ url, keys, want string }{
		{server.URL + "/hunter2/ok", "ca: {secretKey: ca}", ""},
		{server.URL + "/hunter2/ok", "", "set ca to"},
		{server.URL + "/hunter2/moved", "ca: {secretKey: ca}", "redirects are not followed"},
		{server.URL + "/hunter2/refused", "ca: {secretKey: ca}", "401 Unauthorized; check the token"},
		{server.URL + "/hunter2/ok", "ca: {secretKey: none}", `nothing under the key "none"`},
		{server.URL + "/hunter2/ok", "headers: {A: {secretKey: lines}}", "invalid header"},
		{"://hunter2", "", "url has to be an address"},
	} {
		s := parse(t, "receivers: [{name: a, webhook: {url: {secretKey: url}, token: {secretKey: token}, %s}}]", c.keys)
		secret := Secret{"url": []byte(c.url), "token": []byte("hunter2"), "ca": ca, "lines": []byte("hunter2\nx")}
		got := ""
		if f := s.Send(t.Context(), "a", secret, message()); f != nil {
			got = f.Text
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, "hunter2") {
			t.Errorf("%s with %s: %q, want %q", c.url, c.keys, got, c.want)
		}
	}
}

func TestMail(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	server.Close()
	secure, ca := certificate(server)
	const login = "username: me, password: {secretKey: right}, ca: {secretKey: ca}"
	for _, c := range []struct{ server, keys, want string }{
		{noTLS, "tls: none", ""},
		{startTLS, login, ""},
		{implicitTLS, "tls: tls, " + login, ""},
		{noTLS, login, "does not support STARTTLS"},
		{startTLS, "", "set ca to"},
		{startTLS, strings.Replace(login, "right", "wrong", 1), "Authentication failed"},
	} {
		l, options := listen(t), receiver.SMTPOptions{Username: "me", Password: "hunter2"}
		switch c.server {
		case noTLS:
			options = receiver.SMTPOptions{}
		case startTLS:
			options.StartTLS = secure
		case implicitTLS:
			l = tls.NewListener(l, secure)
		}
		got := receiver.ServeSMTP(t, l, options)
		s := parse(t, "receivers: [{name: a, mail: {server: '%s', from: 'Site <a@example.com>', to: [b@example.com], %s}}]", l.Addr(), c.keys)
		f := s.Send(t.Context(), "a", Secret{"right": []byte("hunter2"), "wrong": []byte("hunter3"), "ca": ca}, message())
		switch mails := got.Mails(); {
		case c.want != "":
			if f == nil || !strings.Contains(f.Text, c.want) || strings.Contains(f.Text, "hunter") || len(mails) > 0 ||
				f.Answered && f.Wait < deniedWait {
				t.Errorf("%v: %v, %d mails", c, f, len(mails))
			}
		case f != nil || len(mails) != 1:
			t.Errorf("%v: %v, %d mails", c, f, len(mails))
		case mails[0].Subject != wantTitle || !strings.HasPrefix(mails[0].Body, wantBody) || mails[0].Header.Get("X-Extra") != "" ||
			mails[0].Encrypted != (c.server != noTLS):
			t.Errorf("%v: %+v", c, mails[0])
		}
	}
}

func TestASilentMailServerIsLeft(t *testing.T) {
	l := listen(t)
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	s := parse(t, "receivers: [{name: a, mail: {server: '%s', from: a@example.com, to: [b@example.com]}}]", l.Addr())
	if f := s.Send(ctx, "a", nil, message()); f == nil || f.Answered || !strings.Contains(f.Text, "no answer") {
		t.Errorf("%+v", f)
	}
}
