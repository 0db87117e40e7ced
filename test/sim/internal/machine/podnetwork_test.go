package machine

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/peer"
)

func TestPodNetwork(t *testing.T) {
	t.Run("real", func(t *testing.T) {
		privileged.Require(t)
		if os.Getenv("OWN_NETWORK") == "" {
			self, err := os.Executable()
			must(t, err)
			again := exec.Command("unshare", "--net", "sh", "-ec", `ip link set lo up; exec "$0" -test.run=TestPodNetwork/real`, self)
			again.Env = append(os.Environ(), "OWN_NETWORK=1")
			if out, err := again.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			return
		}
		testPodNetwork(t, func(cfg network.Config) (peer.PodNetwork, error) {
			n, err := network.New(cfg)
			return network.NewMetered(n), err
		}, func() int {
			own := exec.CommandContext(t.Context(), "sleep", "300")
			// No Pdeathsig: it comes when the parent thread ends, as each does that has entered a namespace.
			own.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
			must(t, own.Start())
			return own.Process.Pid
		})
	})
	t.Run("simulated", func(t *testing.T) {
		m, _ := simulated(t)
		testPodNetwork(t, func(cfg network.Config) (peer.PodNetwork, error) {
			n, _, err := m.Start().Packets.Open(cfg, "h1", func() {})
			return n, err
		}, func() int { return 1 })
	})
}

type admission struct{ asked int }

func (a *admission) Admit(context.Context) error { a.asked++; return nil }

func testPodNetwork(t *testing.T, open func(network.Config) (peer.PodNetwork, error), sandbox func() (pid int)) {
	ctx, policies := t.Context(), &admission{}
	family := network.Family{
		PodCIDR: netip.MustParsePrefix("10.42.1.0/24"), ClusterCIDR: netip.MustParsePrefix("10.42.0.0/16"),
		ServiceCIDR: netip.MustParsePrefix("10.43.0.0/16"), DNS: netip.MustParseAddr("10.43.0.10"),
	}
	cfg := network.Config{
		Address: netip.MustParseAddr("127.0.0.1"), Families: []network.Family{family}, Backend: "direct", MTU: 1500, Dir: t.TempDir(),
		WireGuard: []string{"false"}, Admission: policies, Log: slog.New(slog.DiscardHandler),
	}
	daemon := func() (_ peer.PodNetwork, stop func()) {
		n, err := open(cfg)
		must(t, err)
		running, cancel := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() { ended <- n.Run(running) }()
		select {
		case <-n.Ready():
		case err := <-ended:
			t.Fatal(err)
		}
		return n, func() { cancel(); must(t, <-ended) }
	}
	n, stop := daemon()
	pid := sandbox()
	a, err1 := n.Attach(ctx, "a", pid, nil)
	again, err2 := n.Attach(ctx, "a", pid, nil)
	b, err3 := n.Attach(ctx, "b", sandbox(), nil)
	must(t, errors.Join(err1, err2, err3))
	if len(a) != 1 || !slices.Equal(a, again) || a[0] == b[0] || a[0] == n.Own()[0] || !family.PodCIDR.Contains(b[0]) || policies.asked < 2 {
		t.Fatalf("a has %v and then %v, b has %v, and the policies were asked %d times", a, again, b, policies.asked)
	}
	if n.PodAt(a[0]) != "a" || n.PodAt(n.Own()[0]) != "" || n.Remote(a[0]) || !n.Remote(netip.MustParseAddr("10.42.2.5")) || n.Backend() != "direct" {
		t.Error("it does not know where its pods are")
	}
	stop()

	n, stop = daemon()
	defer stop()
	must(t, n.Reconcile(ctx, func(uid string) bool { return uid == "a" }))
	if all := n.Addresses(); len(all) != 1 || !slices.Equal(all["a"], a) {
		t.Fatalf("the next daemon has %v, want a at %v", all, a)
	}
	if must(t, errors.Join(n.Detach(ctx, "a"), n.Detach(ctx, "a"))); len(n.Addresses()) > 0 {
		t.Errorf("%v are left", n.Addresses())
	}
}
