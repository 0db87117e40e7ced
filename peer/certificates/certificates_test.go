package certificates

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/cluster/clustertest"
	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/network/ingress/lanca"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// ca takes the scope that it is given, after so many failures.
type ca struct {
	CA
	failures atomic.Int32
	scope    atomic.Pointer[lanca.Scope]
}

func (c *ca) Status() lanca.Status { return lanca.Status{Scope: c.scope.Load()} }

func (c *ca) Tend(_ context.Context, _ corev1client.SecretInterface, want lanca.Scope) error {
	if c.failures.Add(-1) >= 0 {
		return errors.New("the Secret is not written")
	}
	c.scope.Store(&want)
	return nil
}

func TestTheLeaderTriesUntilTheCAFollowsThePeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, addr := &ca{}, netip.MustParseAddr
		c.failures.Store(3)
		c.scope.Store(&lanca.Scope{Zone: "old.lan"})
		k := New(Config{
			Identity: identitytest.New(t, "h1"), CA: c, Zone: "Home.LAN.", Store: raftstore.NewMemory(),
			Records: clustertest.Records{{Address: addr("10.0.0.1")}, {Address: addr("10.0.0.9"), Witness: true}}.Peers,
			Leader:  func() string { return "h1" },
		})
		expect := func(want string) {
			t.Helper()
			synctest.Wait()
			var ids []string
			for _, p := range k.Problems() {
				ids = append(ids, strings.TrimPrefix(p.ID, "peer/h1/"))
			}
			if got := strings.Join(ids, " "); got != want {
				t.Errorf("problems %q, want %q", got, want)
			}
		}
		go k.Lead(t.Context())
		expect("lan-ca/write lan-ca/zone")
		time.Sleep(time.Minute)
		expect("")
		if scope := c.scope.Load(); fmt.Sprint(scope.Zone, scope.Addrs) != "home.lan[10.0.0.1]" {
			t.Errorf("%v", scope)
		}
		k.Leftover(errors.New("the DNS server refuses"))
		expect("acme-records")
	})
}
