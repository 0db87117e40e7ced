package adminapi

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestCrashesComeFromAllPeersAndSilentOnesAreNamed(t *testing.T) {
	peers := []PeerInfo{{Name: "a", Self: true}, {Name: "b"}, {Name: "dead", State: Dead}, {Name: "broken"}, {Name: "w", Witness: true}}
	urls := map[string]string{}
	for i, name := range []string{"a", "b", "broken"} {
		handler := (&Server{
			Log: slog.New(slog.DiscardHandler), Peers: func() []PeerInfo { return peers },
			History: History{Crashes: func(q CrashQuery) []Crash { return []Crash{{ID: name + q.Name, Time: time.Unix(int64(i), 0)}} }},
			Remote: func(peer string) (*url.URL, http.RoundTripper, error) {
				u, err := url.Parse(urls[peer])
				return u, http.DefaultTransport, err
			},
		}).Handler()
		if name == "broken" {
			handler = http.NotFoundHandler()
		}
		server := httptest.NewServer(handler)
		defer server.Close()
		urls[name] = server.URL
	}
	c := &Client{Base: urls["a"], HTTP: http.DefaultClient}
	all, err := c.Crashes(t.Context(), CrashQuery{Name: "/x"})
	if err != nil || len(all.Items) != 2 || all.Items[0].ID != "b/x" ||
		!strings.HasSuffix(fmt.Sprint(all.Missing), "not found} {dead it is away (dead)}]") || len(all.Missing) != 2 {
		t.Errorf("%+v, %v", all, err)
	}
	for path, want := range map[string]string{
		"diagnoses/w": "witness", "diagnoses/x": "x: ", "usage?since=-1h": "not a duration", "usage?of=pods": "there are nodes",
		"usage?ns=a": "no parameter", "crashes?logs=maybe": "true or false",
	} {
		if err := c.Get(t.Context(), path, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}
