package siteaddress

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/cluster"
)

// gossip does not change.
type gossip []cluster.Member

func (g gossip) Snapshot() []cluster.Member         { return g }
func (gossip) Subscribe() (<-chan struct{}, func()) { return nil, func() {} }
func (gossip) SetClaims(sitewire.Claims)            {}

// keeperOf is that of h1, at 192.0.2.1. Each peer from h1 on is "ADDRESS [holds] [dead] [stopping]", or "-".
func keeperOf(setting string, peers ...string) *Keeper {
	var g gossip
	for i, text := range peers {
		m := cluster.Member{Name: fmt.Sprint("h", i+1), Self: i == 0, State: cluster.StateAlive}
		if addr, err := netip.ParseAddr(strings.Fields(text)[0]); err == nil {
			m.Claims[0] = sitewire.Claim{Address: addr, Rank: sitewire.Ready, Held: strings.Contains(text, "holds")}
		}
		if strings.Contains(text, "dead") {
			m.State = cluster.StateDead
		}
		if strings.Contains(text, "stopping") {
			m.Claims[0].Rank = sitewire.Stopping
		}
		g = append(g, m)
	}
	of := func(peer string) []netip.Addr { return []netip.Addr{netip.MustParseAddr("192.0.2." + peer[1:])} }
	return New(Config{
		Self: "h1", Addresses: []netip.Addr{netip.MustParseAddr(setting)}, Gossip: g, Of: of,
		Own: func() []netip.Addr { return of("h1") }, Networks: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")},
		Rank: func() sitewire.Rank { return sitewire.Ready }, Wake: func() {}, Log: slog.New(slog.DiscardHandler),
	})
}

func TestInUse(t *testing.T) {
	for peers, want := range map[string]string{
		"-,-":                                       "[]",
		"192.0.2.5,192.0.2.5":                       "[]",
		"-,192.0.2.5 holds":                         "[192.0.2.5]",
		"192.0.2.5,192.0.2.5 holds dead":            "[192.0.2.5]",
		"-,192.0.2.5 holds dead":                    "[]",
		"fd77::5 holds,192.0.2.5 holds":             "[192.0.2.5 fd77::5]",
		"192.0.2.5 holds,192.0.2.6 holds,192.0.2.6": "[192.0.2.6]",
	} {
		if got := fmt.Sprint(keeperOf("192.0.2.5", strings.Split(peers, ",")...).InUse()); got != want {
			t.Errorf("of %s: %s, want %s", peers, got, want)
		}
	}
}

// Rules for such an address would cut the peer off from another, or from its pods.
func TestUnusableAddressIsRefusedAndGetsNoRules(t *testing.T) {
	for addr, want := range map[string]string{
		"192.0.2.2": "address of the peer h2", "10.42.0.9": "own networks", "fd77::5": "IP family",
	} {
		k := keeperOf(addr, "-", "-")
		if err := k.Check(t.Context(), netip.MustParseAddr(addr), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s is checked with %v, want %q", addr, err, want)
		}
		if p := k.Problems(nil, nil); len(p) != 1 || !strings.Contains(p[0].What, want) || len(k.Rules().Own) > 0 {
			t.Errorf("%s has the problems %v and the rules %v", addr, p, k.Rules())
		}
	}
}

func TestCheckKnowsServicesAndTheSite(t *testing.T) {
	addr, web := netip.MustParseAddr("192.0.2.5"), &corev1.Service{}
	web.Namespace, web.Name = "shop", "web"
	web.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: addr.String()}}
	err := keeperOf("192.0.2.6", "-").Check(t.Context(), addr, []*corev1.Service{web})
	if err == nil || !strings.Contains(err.Error(), "Service shop/web") {
		t.Errorf("a Service's address: %v", err)
	}
	if err := keeperOf("192.0.2.6", "-", "192.0.2.5 holds").Check(t.Context(), addr, nil); err != nil {
		t.Errorf("the address that the site has: %v", err)
	}
}

func TestReadyOnlyWhenTheRulesHaveTheProxysPorts(t *testing.T) {
	k := keeperOf("192.0.2.5", "-")
	k.Written(k.Rules())
	if k.SetIngress([]uint16{80}); k.Rank() != sitewire.Unready {
		t.Errorf("before they are written, its rank is %d", k.Rank())
	}
	if k.Written(k.Rules()); k.Rank() != sitewire.Ready {
		t.Errorf("afterwards, its rank is %d", k.Rank())
	}
}

func TestStopWaitsOnlyForASuccessorThatCanCome(t *testing.T) {
	for peers, want := range map[string]time.Duration{
		"192.0.2.5 holds,192.0.2.5":          handOverTime,
		"192.0.2.5,192.0.2.5 holds":          0,
		"192.0.2.5 holds,-":                  0,
		"192.0.2.5 holds,192.0.2.5 dead":     0,
		"192.0.2.5 holds,192.0.2.5 stopping": 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			keeperOf("192.0.2.5", strings.Split(peers, ",")...).SetStopping(t.Context(), true)
			if took := time.Since(began); took != want {
				t.Errorf("of %s: it waits %s, want %s", peers, took, want)
			}
		})
	}
}
