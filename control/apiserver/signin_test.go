package apiserver_test

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const deskSecret = "a&b c" // has to be escaped on its way

// desk is where an issuer asks people who they are; jane always is there. Each code is good once, as RFC 6749 wants it.
type desk struct {
	mu      sync.Mutex
	asked   map[string]url.Values // what was asked for, by code
	refuses string                // an error instead of a code
	says    map[string]any        // claims that differ from a good token's
	info    map[string]any        // what the UserInfo endpoint says; nil: it fails
	names   string                // the issuer, in its answer
}

func (d *desk) ask(w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := r.URL.Query()
	answer := url.Values{"state": {q.Get("state")}}
	if d.names != "" {
		answer.Set("iss", d.names)
	}
	if d.refuses != "" {
		answer.Set("error", d.refuses)
	} else {
		code := rand.Text()
		if d.asked == nil {
			d.asked = map[string]url.Values{}
		}
		d.asked[code] = q
		answer.Set("code", code)
	}
	http.Redirect(w, r, q.Get("redirect_uri")+"?"+answer.Encode(), http.StatusFound)
}

func (d *desk) give(t *testing.T, is *issuer, w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	defer d.mu.Unlock()
	refuse := func(why string) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"error":%q}`, why)
	}
	id, secret, _ := r.BasicAuth()
	if secret, err := url.QueryUnescape(secret); err != nil || id != "rookery" || secret != deskSecret {
		refuse("invalid_client")
		return
	}
	asked, ok := d.asked[r.FormValue("code")]
	delete(d.asked, r.FormValue("code"))
	if !ok || asked.Get("code_challenge_method") != "S256" || asked.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) || asked.Get("redirect_uri") != r.FormValue("redirect_uri") {
		refuse("invalid_grant")
		return
	}
	claims := map[string]any{"nonce": asked.Get("nonce")}
	maps.Copy(claims, d.says)
	sendJSON(t, w, map[string]any{"access_token": "access", "token_type": "Bearer", "id_token": is.token(t, is.key, "1", claims)})
}

func (d *desk) tell(t *testing.T, w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.info == nil || r.Header.Get("Authorization") != "Bearer access" {
		http.Error(w, "invalid_token", http.StatusUnauthorized)
		return
	}
	sendJSON(t, w, d.info)
}

// browser keeps cookies, and stops when an issuer sends it back to the console.
type browser struct{ http.Client }

func newBrowser(t *testing.T) *browser {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	t.Cleanup(transport.CloseIdleConnections)
	return &browser{http.Client{Jar: jar, Transport: transport, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if r.URL.Path == "/console/" {
			return http.ErrUseLastResponse
		}
		return nil
	}}}
}

// post asks as the page does, and returns the answer, or what is said of a failure.
func (b *browser) post(t *testing.T, to string, body any, header ...string) (answer map[string]string, problem string) {
	t.Helper()
	data, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, to, bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", "application/json")
	for _, h := range header {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	resp, err := b.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		var status struct{ Message string }
		if err := json.NewDecoder(resp.Body).Decode(&status); err != nil {
			t.Fatalf("%s: %s, %v", to, resp.Status, err)
		}
		return nil, cmp.Or(status.Message, resp.Status)
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		t.Fatal(err)
	}
	return answer, ""
}

// goThere signs in at the issuer and returns what that has put into the address of the console.
func (b *browser) goThere(t *testing.T, peer string) map[string]string {
	t.Helper()
	begun, problem := b.post(t, peer+apiserver.SignInPath, nil)
	if problem != "" {
		t.Fatal(problem)
	}
	resp, err := b.Get(begun["url"])
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	back, err := resp.Location()
	if err != nil {
		t.Fatal(err)
	}
	if want := peer + "/console/"; !strings.HasPrefix(back.String(), want+"?") {
		t.Fatalf("the issuer sends the browser to %s, not to %s", back, want)
	}
	answer := map[string]string{}
	for name, values := range back.Query() {
		answer[name] = values[0]
	}
	return answer
}

func TestSignInAtTheIssuer(t *testing.T) {
	is := serveIssuer(t)
	settings := is.settings()
	settings.ClientSecret = deskSecret
	store, keys := raftstore.NewMemory(), authentication.FixedKeys(newKey(t))
	same := func(c *apiserver.Config) { c.TokenKeys = keys }
	first, second := start(t, store, trusting(settings), same), start(t, store, trusting(settings), same)
	began, ended := first.listen(t), second.listen(t)
	answerAt := ended.Host + apiserver.SignInPath + "/answer"

	t.Run("through two peers", func(t *testing.T) {
		b := newBrowser(t)
		if o := b.offer(t, began.Host); o.Name != "127.0.0.1" {
			t.Errorf("offers %+v", o)
		}
		answer := b.goThere(t, began.Host)
		if _, problem := newBrowser(t).post(t, answerAt, answer); !strings.Contains(problem, "not begun in this browser") {
			t.Errorf("somebody else's browser: %q", problem)
		}
		if _, problem := b.post(t, answerAt, answer, "Sec-Fetch-Site: cross-site"); !strings.Contains(problem, "own page") {
			t.Errorf("somebody else's page: %q", problem)
		}
		host, err := url.Parse(began.Host)
		if err != nil {
			t.Fatal(err)
		}
		kept := b.Jar.Cookies(host)
		session, problem := b.post(t, answerAt, answer)
		if problem != "" || session["warning"] != "" {
			t.Fatal(problem, session["warning"])
		}
		me, err := whoami(t.Context(), bearer(t, began, session["token"]))
		if err != nil || me.Username != "oidc:jane" || !slices.Contains(me.Groups, "oidc:devs") {
			t.Errorf("whoami: %+v, %v", me, err)
		}
		if _, problem := b.post(t, answerAt, answer); !strings.Contains(problem, "not begun in this browser") {
			t.Errorf("the same answer again: %q", problem)
		}
		b.Jar.SetCookies(host, kept)
		if _, problem := b.post(t, answerAt, answer); !strings.Contains(problem, "used before") {
			t.Errorf("the same answer again, with the cookie of before: %q", problem)
		}
	})

	for name, tt := range map[string]struct {
		desk   *desk
		answer map[string]string // what differs when it comes back
		want   string
	}{
		"refused by the user": {desk: &desk{refuses: "access_denied"}, want: "refused at the issuer"},
		"scopes":              {desk: &desk{refuses: "invalid_scope"}, want: "oidc-scopes"},
		"another state":       {answer: map[string]string{"state": "x"}, want: "not begun in this browser"},
		"another code":        {answer: map[string]string{"code": "x"}, want: "used before"},
		"another issuer":      {desk: &desk{names: "https://id.example.org"}, want: "oidc-issuer-url"},
		"its token":           {desk: &desk{says: map[string]any{"iss": "https://id.example.org"}}, want: "oidc-issuer-url"},
		"another nonce":       {desk: &desk{says: map[string]any{"nonce": "x"}}, want: "another sign-in"},
		"no nonce":            {desk: &desk{says: map[string]any{"nonce": nil}}, want: "another sign-in"},
		"another audience":    {desk: &desk{says: map[string]any{"aud": "somebody"}}, want: "not accepted"},
		"expired":             {desk: &desk{says: map[string]any{"exp": time.Now().Add(-time.Minute).Unix()}}, want: "clocks"},
		"not yet":             {desk: &desk{says: map[string]any{"nbf": time.Now().Add(time.Hour).Unix()}}, want: "clocks"},
		"a claim is missing":  {desk: &desk{says: map[string]any{"hd": nil}}, want: "oidc-required-claim"},
		"an administrator":    {desk: &desk{says: map[string]any{"groups": []string{"system:masters"}}}}, // with the prefix it is none
		"the issuer's name":   {desk: &desk{names: is.URL}},
	} {
		t.Run(name, func(t *testing.T) {
			is.desk.mu.Lock()
			is.desk.refuses, is.desk.says, is.desk.names = "", nil, ""
			if tt.desk != nil {
				is.desk.refuses, is.desk.says, is.desk.names = tt.desk.refuses, tt.desk.says, tt.desk.names
			}
			is.desk.mu.Unlock()
			b := newBrowser(t)
			answer := b.goThere(t, began.Host)
			maps.Copy(answer, tt.answer)
			session, problem := b.post(t, answerAt, answer)
			if (problem == "") != (tt.want == "") || !strings.Contains(problem, tt.want) || session["token"] != "" != (tt.want == "") {
				t.Errorf("%q, want %q", problem, tt.want)
			}
		})
	}

	t.Run("no groups", func(t *testing.T) {
		is.desk.mu.Lock()
		is.desk.refuses, is.desk.says, is.desk.names = "", map[string]any{"groups": nil}, ""
		is.desk.mu.Unlock()
		b := newBrowser(t)
		session, problem := b.post(t, answerAt, b.goThere(t, began.Host))
		if problem != "" || !strings.Contains(session["warning"], "oidc:jane") {
			t.Errorf("%q, warning %q", problem, session["warning"])
		}
	})
	t.Run("the issuer is away", func(t *testing.T) {
		b := newBrowser(t)
		answer := b.goThere(t, began.Host)
		is.down.Store(true)
		defer is.down.Store(false)
		for at, body := range map[string]any{began.Host + apiserver.SignInPath: nil, answerAt: answer} {
			if _, problem := b.post(t, at, body); !strings.Contains(problem, "no good answer from "+is.URL) {
				t.Errorf("%s: %q", at, problem)
			}
		}
	})
}

// offer is what the page asks for, to know whether to show a button.
func (b *browser) offer(t *testing.T, peer string) (o apiserver.SignInOffer) {
	t.Helper()
	resp, err := b.Get(peer + apiserver.SignInPath)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&o); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s, %v", resp.Status, err)
	}
	return o
}

func TestSignInWithoutAnIssuer(t *testing.T) {
	t.Parallel()
	peer, b := start(t, raftstore.NewMemory()).listen(t), newBrowser(t)
	if o := b.offer(t, peer.Host); o.Name != "" {
		t.Errorf("offers %+v", o)
	}
	if _, problem := b.post(t, peer.Host+apiserver.SignInPath, nil); !strings.Contains(problem, "oidc-issuer-url is not set") {
		t.Error(problem)
	}
}
