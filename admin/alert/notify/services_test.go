package notify

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/receiver"
)

// service answers every request with a status, and returns a function that sends to it as a receiver of some kind.
func service(t *testing.T, status int, retryAfter string) func(kind string, m Message) (string, *Failure) {
	requests := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		dump, err := httputil.DumpRequest(r, true)
		if err != nil {
			t.Error(err)
		}
		requests <- string(dump)
		w.Header().Set("Retry-After", retryAfter)
		http.Error(w, string(dump), status)
	}))
	t.Cleanup(server.Close)
	return func(kind string, m Message) (string, *Failure) {
		const token = "token: {secretKey: token}, "
		s := parse(t, "receivers: [{name: a, %s: {url: {secretKey: url}, %s}}]", kind, map[string]string{
			"telegram": token + "chat: '-7'", "gotify": token, "pushover": token + "user: {secretKey: user}",
			"matrix": token + "room: '!a/b:c'",
		}[kind])
		secret := Secret{"url": []byte(server.URL), "token": []byte("1:hunter2\n"), "user": []byte("u")}
		f := s.Send(t.Context(), "a", secret, m)
		if len(requests) == 0 {
			t.Fatalf("%s: nothing was sent: %v", kind, f)
		}
		return <-requests, f
	}
}

func TestServices(t *testing.T) {
	send := service(t, http.StatusOK, "")
	one := message()
	one.Link, one.Events[0].Problem.What = "https://console.test/a_b", "down *[a](b)* @room"
	long, storm := one, one
	storm.Events = slices.Repeat(one.Events, 100)
	long.Site, long.Events = strings.Repeat("&*", 200), slices.Repeat(one.Events, 2)
	long.Events[0].Problem.What, long.Events[0].Problem.Do = strings.Repeat("&* @a😀", 500), strings.Repeat("&", 2000)
	for kind, c := range map[string]struct {
		field string
		limit int
		has   []string
	}{
		"webhook":  {"text", 4000, []string{"[Bäckerei] CRITICAL: down *[a] (b)* @\u200broom", `"mrkdwn":false`}},
		"ntfy":     {"", 4096, []string{"Click: " + one.Link}},
		"discord":  {"content", 2000, []string{"POST /?wait=true ", "User-Agent: DiscordBot (", `"allowed_mentions":{"parse":[]}`, `\\*\\[a\\](b)\\*`}},
		"telegram": {"text", 4096, []string{"POST /bot1:hunter2/sendMessage ", `"chat_id":"-7"`, "@\u200broom"}},
		"gotify":   {"message", 4096, []string{"POST /message ", "X-Gotify-Key: 1:hunter2", `"priority":8`, "text/plain"}},
		"pushover": {"message", 1024, []string{"POST /1/messages.json ", `"token":"1:hunter2"`, `"user":"u"`, `"priority":1`}},
		"matrix": {"body", 4096, []string{"PUT /_matrix/client/v3/rooms/%21a%2Fb:c/send/m.room.message/m1 ",
			"Bearer 1:hunter2", `"m.mentions":{}`, "@\u200broom"}},
	} {
		for i, m := range []Message{one, long, storm} {
			request, f := send(kind, m)
			_, text, _ := strings.Cut(request, "\r\n\r\n")
			if fields := (object{}); json.Unmarshal([]byte(text), &fields) == nil {
				text = fields[c.field].(string)
			}
			if f != nil || len(text) > c.limit || !strings.Contains(request, one.Link) ||
				i == 0 && strings.Count(text, "down") != 1 || i == 2 && !strings.Contains(text, " more; see") {
				t.Errorf("%s: %v, %d bytes:\n%s", kind, f, len(text), request)
			}
			for _, want := range c.has {
				if i == 0 && !strings.Contains(request, want) {
					t.Errorf("%s lacks %s:\n%s", kind, want, request)
				}
			}
		}
	}
}

func TestWhatAnAnswerAdvises(t *testing.T) {
	for _, c := range []struct {
		status     int
		retryAfter string
		refused    bool
		wait       time.Duration
	}{
		{400, "", true, leastWait}, {413, "", true, leastWait}, {503, "20", false, 20 * time.Second},
		{429, "", false, time.Minute}, {429, "7.5", false, 7500 * time.Millisecond}, {429, "999999", false, time.Hour},
	} {
		send := service(t, c.status, c.retryAfter)
		for _, kind := range []string{"discord", "telegram", "gotify", "pushover", "matrix"} {
			_, f := send(kind, message())
			if f == nil || f.Refused != c.refused || f.Wait != c.wait || strings.Contains(f.Text, "hunter2") {
				t.Errorf("%s, %+v: %#v", kind, c, f)
			}
		}
	}
}

func TestAServiceSaysWhyItRefuses(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error_code": 400, "errors": {}, "description": "chat not found\nby 1:hunter2"}`, http.StatusBadRequest)
	}))
	defer server.Close()
	for kind, says := range map[string]bool{"telegram: {chat: '1', ": true, "webhook: {": false} {
		s := parse(t, "receivers: [{name: a, %surl: '%s', token: {secretKey: token}}}]", kind, server.URL)
		f := s.Send(t.Context(), "a", Secret{"token": []byte("1:hunter2")}, message())
		if f == nil || strings.Contains(f.Text, "chat not found by (hidden)") != says || strings.Contains(f.Text, "hunter2") {
			t.Errorf("%s: %v", kind, f)
		}
	}
}

func TestPastedAddresses(t *testing.T) {
	paths := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { paths <- r.URL.Path }))
	defer server.Close()
	for _, c := range []struct{ kind, more, path, want string }{
		{"telegram", "chat: '7'", "", "/bot1:A/sendMessage"},
		{"telegram", "chat: '7'", "/bot1:A/", "/bot1:A/sendMessage"},
		{"pushover", "user: {secretKey: t}", "/1/messages.json", "/1/messages.json"},
		{"gotify", "", "/push/message", "/push/message"},
	} {
		s := parse(t, "receivers: [{name: a, %s: {url: %q, token: {secretKey: t}, %s}}]", c.kind, server.URL+c.path, c.more)
		if f := s.Send(t.Context(), "a", Secret{"t": []byte("bot1:A")}, message()); f != nil {
			t.Fatal(f)
		}
		if got := <-paths; got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestRetriesGetNobodyBanned(t *testing.T) {
	for _, c := range []struct {
		kind   string
		status int
		wait   time.Duration
	}{
		{"discord", http.StatusNotFound, untilChanged},
		{"discord", http.StatusUnauthorized, untilChanged},
		{"gotify", http.StatusUnauthorized, deniedWait},
		{"gotify", http.StatusNotFound, leastWait}, // as from a proxy while the server restarts
	} {
		if _, f := service(t, c.status, "")(c.kind, message()); f == nil || f.Wait != c.wait || !f.Answered {
			t.Errorf("%s after %d: %+v", c.kind, c.status, f)
		}
	}
}

func TestMattermostReadsNoMarkup(t *testing.T) {
	l := listen(t)
	got, m := receiver.ServeHTTP(t, l), message()
	m.Events[0].Problem.What = "*a* _b_"
	s := parse(t, "receivers: [{name: a, webhook: {url: 'http://%s/hooks/%s'}}]", l.Addr(), strings.Repeat("a1", 13))
	if f := s.Send(t.Context(), "a", nil, m); f != nil || !strings.Contains(got.Requests()[0].Body, `\\*a\\* \\_b\\_`) {
		t.Errorf("%v: %+v", f, got.Requests())
	}
}

func TestATokenThatExpiresFailsTheTest(t *testing.T) {
	s := parse(t, "receivers: [{name: a, matrix: {url: 'http://127.0.0.1:1', token: {secretKey: t}, room: '!a:b'}}]")
	if f := s.Send(t.Context(), "a", Secret{"t": []byte("mat_abc")}, Message{Kind: KindTest}); !strings.Contains(f.Text, "expires") {
		t.Errorf("%+v", f)
	}
}
