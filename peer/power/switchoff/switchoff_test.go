package switchoff

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// parse reads "a b:dead c:replica,off". A peer is a living voter unless it says otherwise.
func parse(text string) (all []adminapi.PeerInfo) {
	for field := range strings.FieldsSeq(text) {
		name, traits, _ := strings.Cut(field, ":")
		is := func(trait string) bool { return strings.Contains(traits, trait) }
		p := adminapi.PeerInfo{Name: name, State: adminapi.Alive, Role: adminapi.Voter, Off: is("off"), Witness: is("witness")}
		p.Self = is("self")
		if is("dead") {
			p.State = adminapi.Dead
		}
		if is("replica") {
			p.Role = adminapi.Replica
		}
		all = append(all, p)
	}
	return all
}

func TestWarningsAndRefusals(t *testing.T) {
	const none = "<nil>"
	for _, tc := range []struct{ peers, going, warning, refusal string }{
		{"a b c", "c", "", none},
		{"a b c", "b c", "`rookery drain b c --off", none},
		{"a b c:dead", "b", "Stopping b leaves a without a quorum", none},
		{"a b:replica", "a", "`rookery drain a --off", none},
		{"a b:replica,off c:replica,off,dead", "b", "", none},
		{"a b:replica,off c:replica,off,dead", "a", "", "no healthy peer"},
		{"a b w:witness", "a b", "", "no healthy peer"},
		{"a b:dead w:witness", "w", "Bring the missing peers back", none},
		{"a b c:dead d:replica,dead", "b", "without a quorum", "repair c and d"},
		{"a b c", "x", "", "no peer \"x\""},
	} {
		peers, going := parse(tc.peers), strings.Fields(tc.going)
		if got := lostQuorum(peers, going, nil); !strings.Contains(got, tc.warning) || tc.warning == "" && got != "" {
			t.Errorf("%+v: warns %q", tc, got)
		}
		if got := fmt.Sprint(canSpare(peers, going)); !strings.Contains(got, tc.refusal) {
			t.Errorf("%+v: refuses with %s", tc, got)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func nodeB(cordoned bool) *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "b"}, Spec: corev1.NodeSpec{Unschedulable: cordoned}}
}

// newSite has the record and the cordoned Node of b.
func newSite(t *testing.T, peers func() string) Site {
	s := Site{
		Registry: cluster.NewRegistry(raftstore.NewMemory(), identity.DefaultSettings()),
		API:      fake.NewSimpleClientset(nodeB(true)), Peers: func() []adminapi.PeerInfo { return parse(peers()) },
	}
	announce(t, s, "first")
	return s
}

func announce(t *testing.T, s Site, boot string) {
	_, err := s.Registry.Register(t.Context(), cluster.Peer{Name: "b", Fingerprint: "key", Boot: boot})
	must(t, err)
}

func TestAnEarlierDrainCountsAgainstTheQuorum(t *testing.T) {
	s := newSite(t, func() string { return "a b c" })
	for _, cordoned := range []bool{true, false} {
		if o, err := s.outage(t.Context(), []string{"c"}, nil, cordoned); err != nil || (o.Quorum != "") != cordoned {
			t.Errorf("cordoned %v: %+v, %v", cordoned, o, err)
		}
	}
}

func TestSwitchOffWaitsForTheVotes(t *testing.T) {
	for _, tc := range []struct{ peers, want string }{
		{"a b:replica,off c:replica", "{[a]} <nil>"},
		{"a b:off c", "still a, b, c"},
		{"a b:replica,off c", "still a, c"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, func() string { return tc.peers })
			announce(t, s, "first")
			got := fmt.Sprint(s.switchOff(t.Context(), adminwire.SwitchOff{Peers: []string{"b"}}))
			if !strings.Contains(got, tc.want) {
				t.Errorf("%+v: %s", tc, got)
			}
		})
	}
}

func TestReturn(t *testing.T) {
	for name, tc := range map[string]struct {
		away           time.Duration
		boot           string
		uncordon, back bool
	}{
		"a restart of the daemon": {away: time.Minute, boot: "first"},
		"a reboot":                {away: time.Second, boot: "second", back: true},
		"a suspend":               {away: time.Hour, boot: "first", back: true},
		"uncordon":                {boot: "first", uncordon: true, back: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, returns, wake := t.Context(), time.Now().Add(tc.away), make(chan struct{})
			s := newSite(t, func() string { return map[bool]string{true: "b:dead", false: "b"}[time.Now().Before(returns)] })
			must(t, s.Registry.SwitchOff(ctx, "b"))
			go func() {
				if err := s.Lead(ctx, wake, nil); err != nil {
					t.Error(err)
				}
			}()
			time.Sleep(tc.away)
			_, err := s.API.CoreV1().Nodes().Update(ctx, nodeB(!tc.uncordon), metav1.UpdateOptions{})
			must(t, err)
			announce(t, s, tc.boot)
			for range 2 { // each write of the record wakes it
				wake <- struct{}{}
			}
			synctest.Wait()
			record, err := s.Registry.Peer("b")
			must(t, err)
			node, err := s.API.CoreV1().Nodes().Get(ctx, "b", metav1.GetOptions{})
			must(t, err)
			if (record.Power == cluster.PowerOn) != tc.back || node.Spec.Unschedulable == tc.back {
				t.Errorf("after %s: power %q, cordoned %v", name, record.Power, node.Spec.Unschedulable)
			}
		})
	}
}
