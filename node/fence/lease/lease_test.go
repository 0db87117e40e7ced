package lease

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/cluster/clustertest"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/runtime"
)

// world is what a broker is told. All other peers are at server, and every caller is h2.
type world struct {
	leader       string
	term         uint64
	server       *httptest.Server
	sync, verify error
}

func (w *world) Leader() string                              { return w.leader }
func (w *world) Status() raftstore.Status                    { return raftstore.Status{Term: w.term} }
func (w *world) Sync(context.Context) error                  { return w.sync }
func (w *world) Verify(*tls.ConnectionState) (string, error) { return "h2", w.verify }

func (w *world) Transport(string) *http.Transport {
	t := w.server.Client().Transport.(*http.Transport).Clone()
	t.TLSClientConfig.ServerName = "127.0.0.1"
	t.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, w.server.Listener.Addr().String())
	}
	return t
}

func indexed(t *testing.T, objects ...any) cache.Indexer {
	all := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	if err := all.Replace(objects, ""); err != nil {
		t.Fatal(err)
	}
	return all
}

// pair is the leader h1 and the peer h2, which asks it. The leader's voters were last contacted an hour ago.
func pair(t *testing.T) (w *world, leader, peer *Broker) {
	w = &world{leader: "h1", term: 5}
	now := time.Unix(0, 0)
	contacts := fence.NewContacts(func() time.Time { return now })
	now = now.Add(time.Hour)
	leader = NewBroker(BrokerConfig{
		Self: "h1", Raft: w, Remote: w, Contacts: contacts,
		Ready: func() error { return nil },
	})
	w.server = httptest.NewTLSServer(leader)
	t.Cleanup(w.server.Close)
	return w, leader, NewBroker(BrokerConfig{Self: "h2", Raft: w, Remote: w})
}

func TestLeasesAreGrantedOnlyWithinATerm(t *testing.T) {
	w, leader, peer := pair(t)
	renew := func(when, want string) {
		t.Helper()
		if err := peer.Renew(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", when, err, want)
		}
	}
	renew("before the term", "does not lead")
	_, endFirst := leader.BeginTerm(t.Context())
	renew("in the term", "<nil>")
	w.sync = errors.New("no majority")
	renew("cut off", "no majority")
	w.sync, w.verify = nil, errors.New("a witness")
	renew("as a witness", "403")
	w.verify = nil
	_, endSecond := leader.BeginTerm(t.Context())
	endFirst()
	renew("after the late end of an earlier term", "<nil>")
	endSecond()
	renew("after the term", "does not lead")
	w.leader = ""
	renew("without a leader", "there is no leader")
}

func TestWhatAVoterTellsANewLeader(t *testing.T) {
	_, _, peer := pair(t)
	if got, err := peer.askQuiet(t.Context(), "h1", 5); got != time.Hour || err != nil {
		t.Errorf("in its term: %s, %v", got, err)
	}
	if got, err := peer.askQuiet(t.Context(), "h1", 6); err == nil {
		t.Errorf("a voter that is behind says %s", got)
	}
}

// running is an agent and its copies.
type running struct {
	sandboxes []*runtime.Sandbox
	known     bool
	leasable  error
}

func (r running) RunningOnce() ([]*runtime.Sandbox, bool, bool) {
	return r.sandboxes, len(r.sandboxes) > 0, r.known
}
func (r running) Leasable(context.Context) error { return r.leasable }
func (running) OnceChanged()                     {}
func (running) Changed()                         {}

func holder(t *testing.T, r running, peers int) *Holder {
	return NewHolder(HolderConfig{
		Agent: r, Copies: r, Records: make(clustertest.Records, peers).Peers, Machine: fence.System{Dir: t.TempDir()},
		Claims:  corelisters.NewPersistentVolumeClaimLister(indexed(t)),
		Volumes: corelisters.NewPersistentVolumeLister(indexed(t)),
		Renew:   func(context.Context) error { return nil }, Log: slog.New(slog.DiscardHandler),
	})
}

func TestWhichPodsNeedALease(t *testing.T) {
	stateful := &v1.Pod{}
	stateful.OwnerReferences = []metav1.OwnerReference{{Kind: "StatefulSet", Controller: new(true)}}
	for peers, want := range map[int]bool{1: false, 2: true, 3: true} {
		h := holder(t, running{}, peers)
		if h.Applies(stateful) != want || h.Applies(&v1.Pod{}) {
			t.Errorf("%d peers: a StatefulSet's pod %v, another %v", peers, h.Applies(stateful), h.Applies(&v1.Pod{}))
		}
	}
}

func TestWithoutALease(t *testing.T) {
	for name, tt := range map[string]struct {
		running
		lost, unleased bool
	}{
		"the pods are not known yet": {running{}, false, true},
		"there are none":             {running{known: true}, false, false},
		"one is stopped":             {running{known: true, sandboxes: []*runtime.Sandbox{{}}}, true, false},
		"one runs":                   {running{known: true, sandboxes: []*runtime.Sandbox{{Running: true}}}, true, true},
	} {
		if h := holder(t, tt.running, 3); h.Lost() != tt.lost || h.Unleased() != tt.unleased {
			t.Errorf("%s: lost %v, unleased %v", name, h.Lost(), h.Unleased())
		}
	}
	behind := errors.New("the volumes are behind")
	if err := holder(t, running{leasable: behind}, 3).renew(t.Context()); !errors.Is(err, behind) {
		t.Errorf("a lease was asked for against the volumes' word: %v", err)
	}
}
