package exchange

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/clustertest"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// site is peers that share a store and answer each other without a network. w is recorded as a witness, and does not
// say so in gossip.
type site map[string]*Exchange

func newSite(t *testing.T) site {
	s, store := site{}, raftstore.NewMemory()
	records := clustertest.Records{
		{Name: "a", Forms: cluster.Forms}, {Name: "b", Forms: cluster.Forms}, {Name: "w", Witness: true},
	}
	for _, self := range []string{"a", "b", "w", "new"} {
		ring, err := keyring.Open(keyring.File{Path: filepath.Join(t.TempDir(), "keys")}, store)
		if err != nil {
			t.Fatal(err)
		}
		var members clustertest.Gossip
		for _, name := range []string{"w", "a", "b"} {
			members = append(members, cluster.Member{Name: name, State: cluster.StateAlive, Self: name == self})
		}
		s[self] = New(Config{
			Self: self, Ring: ring, Store: store, Records: records, Gossip: members, Remote: s,
			Log: slog.New(slog.DiscardHandler),
		})
	}
	return s
}

func (s site) Endpoint(_ context.Context, peer string) (*url.URL, http.RoundTripper, error) {
	return &url.URL{Scheme: "https", Host: peer}, s, nil
}

func (s site) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	s[r.URL.Host].ServeHTTP(w, r)
	return w.Result(), nil
}

func (site) Witness(peer string) bool { return peer == "w" }

func TestKeysReachAllPeersButWitnesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		go s["a"].Lead(t.Context())
		synctest.Wait()
		keys := s["a"].cfg.Ring.Keys()
		if len(keys) == 0 || !slices.Equal(s["b"].cfg.Ring.Keys(), keys) {
			t.Fatalf("the leader has %d keys, the other peer %d", len(keys), len(s["b"].cfg.Ring.Keys()))
		}
		go s["new"].Run(t.Context())
		synctest.Wait()
		if got := s["new"].cfg.Ring.Keys(); !slices.Equal(got, keys) {
			t.Errorf("a peer that was away has fetched %d keys", len(got))
		}
		if err := s["b"].fetch(t.Context()); err != nil { // whoever is asked gets the keys of who asks
			t.Error(err)
		}
		if got := s["w"].cfg.Ring.Keys(); len(got) > 0 {
			t.Errorf("the witness has %d keys", len(got))
		}
	})
}

func TestWhatIsNoKeysIsRefused(t *testing.T) {
	for _, body := range []string{"[no keys", strings.Repeat(" ", maxKeys+1)} {
		w := httptest.NewRecorder()
		newSite(t)["a"].ServeHTTP(w, httptest.NewRequest(http.MethodPost, Path, strings.NewReader(body)))
		if w.Code != http.StatusBadRequest {
			t.Errorf("%d bytes: %d %s", len(body), w.Code, w.Body)
		}
	}
}
