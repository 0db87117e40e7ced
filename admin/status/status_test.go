package status

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// TestProblems has one fact more than a healthy cluster of three in each row.
func TestProblems(t *testing.T) {
	given := netip.MustParseAddr("192.0.2.1")
	slow := fmt.Errorf("ask podman: %w", context.DeadlineExceeded)
	for _, tt := range []struct {
		name string
		set  func(*Facts)
		want []string // begins of what is wrong, or of what to do
	}{
		{"healthy", func(*Facts) {}, nil},
		{"no quorum", func(f *Facts) { f.Status.Quorum = false }, []string{"there is no quorum"}},
		{"stopped pods", func(f *Facts) { f.Fenced = true }, []string{"pods that must not run twice are paused or stopped on a"}},
		{"a peer is dead", func(f *Facts) { f.Status.Peers[1].State = adminapi.Dead; delete(f.Others, "b") }, []string{"peer b (192.0.2.2) does not answer"}},
		{"a peer answers badly", func(f *Facts) { f.Status.Peers[1].State = adminapi.Suspect }, []string{"peer b answers only intermittently"}},
		{"a full disk", func(f *Facts) { f.Status.Peers[1].DiskFull = true }, []string{"the disk of peer b, which has its data directory, is nearly full: it hands over leadership"}},
		{"a full disk under the leader", func(f *Facts) { f.Status.Peers[1].DiskFull, f.Status.Peers[1].Role = true, adminapi.Leader }, []string{"the disk of peer b, which has its data directory, is nearly full: no other peer can take over"}},
		{"an older program again", func(f *Facts) { f.Status.Peers[1].Outdated, f.Status.Peers[1].Version = true, "0.1.0" }, []string{"peer b has rookery 0.1.0, which is too old"}},
		{"no Node", func(f *Facts) { f.Nodes = f.Nodes[:2] }, []string{"peer c has no Node"}},
		{"a witness needs none", func(f *Facts) { f.Nodes, f.Status.Peers[2].Witness = f.Nodes[:2], true }, nil},
		{"not ready", func(f *Facts) { f.Nodes[1].Status.Conditions[0].Status = corev1.ConditionFalse }, []string{"peer b is not ready"}},
		{"cordoned", func(f *Facts) { f.Nodes[1].Spec.Unschedulable = true }, []string{"peer b is cordoned"}},
		{"two peers", func(f *Facts) { f.Status.Peers = f.Status.Peers[:2] }, []string{"this site has two peers"}},
		{"torn state", func(f *Facts) { f.State = errors.New("short read") }, []string{"the state cannot be read on a: short read"}},
		{"no podman", func(f *Facts) { f.Engine.Ping = errors.New("refused") }, []string{"Podman on a does not answer: refused"}},
		{"slow podman", func(f *Facts) { f.Engine.Ping = slow }, []string{"Podman on a has not answered within 3 s"}},
		{"slow podman that fails", func(f *Facts) { f.Engine = Engine{Ping: slow, Failed: true} }, []string{"Podman on a does not answer"}},
		{"a hanging container", func(f *Facts) { f.Engine = Engine{Ping: slow, Hanging: []string{"web", "db"}} }, []string{"Podman times out for web, db"}},
		{"found elsewhere", func(f *Facts) { f.Found = []adminwire.Problem{{What: "disk: full"}} }, []string{"disk: full"}},
		{"a pod waits", func(f *Facts) { f.Status.Pods.Waiting = []string{"shop/web: web: ImagePullBackOff"} }, []string{"pod shop/web: web: ImagePullBackOff"}},

		{"no route", func(f *Facts) { f.Unrouted = "no device" }, []string{"pods of a may not reach pods on other peers: no device"}},
		{"neither dials", func(f *Facts) { f.Others["b"] = Other{Unmet: errors.New("timeout"), Silent: true} }, []string{"peers a and b cannot dial each other"}},
		{"silent", func(f *Facts) { f.Others["c"] = Other{Silent: true} }, []string{"pods of a and of c do not reach each other"}},
		{"one way is enough for wireguard", func(f *Facts) { f.Others["b"] = Other{Undialled: "timeout"} }, nil},
		{"and not for vxlan", func(f *Facts) { f.Status.Network = "vxlan"; f.Others["b"] = Other{Undialled: "timeout"} }, []string{"pods of a and of b may not reach each other: b cannot dial a"}},
		{"nor the other way", func(f *Facts) { f.Status.Network = "direct"; f.Status.Peers[1].Hidden = true }, []string{"pods of a and of b may not reach each other: a cannot dial b"}},

		{"given and there", func(f *Facts) { f.Address = Address{Given: given, Have: []netip.Addr{given}} }, nil},
		{"given and gone", func(f *Facts) { f.Address = Address{Given: given} }, []string{"the advertise-address of a is 192.0.2.1"}},
		{"given, gone, and passed on", func(f *Facts) { f.Address = Address{Given: given, Dialled: true} }, nil},
		{"given and alone", func(f *Facts) { f.Address = Address{Given: given}; f.Status.Peers = f.Status.Peers[:1] }, []string{"this site is one machine"}},
		{"given, and nothing is known", func(f *Facts) { f.Address = Address{Given: given, Unread: errors.New("netlink")} }, []string{"the addresses of a are not known: netlink"}},

		{"the cluster first", func(f *Facts) {
			f.Status.Pods.Waiting, f.Unrouted, f.Status.Quorum, f.State = []string{"a/b: c"}, "x", false, errors.New("y")
		}, []string{"there is no quorum", "the state", "pods of a", "pod a/b"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := Facts{
				Status: adminapi.Status{Peer: "a", Quorum: true, Network: "wireguard", Peers: []adminapi.PeerInfo{
					{Name: "a", Address: "192.0.2.1", State: adminapi.Alive, Self: true}, {Name: "b", Address: "192.0.2.2", State: adminapi.Alive}, {Name: "c", Address: "192.0.2.3", State: adminapi.Alive},
				}},
				Nodes:  []*corev1.Node{readyNode("a"), readyNode("b"), readyNode("c")},
				Others: map[string]Other{"b": {}, "c": {}}, Ports: Ports{6443, 7946, 51820},
			}
			tt.set(&f)
			got := f.Problems()
			ok := len(got) == len(tt.want)
			for i := 0; ok && i < len(got); i++ {
				ok = strings.HasPrefix(got[i].What, tt.want[i]) && (got[i].Do != "" || got[i].What == "disk: full")
			}
			if !ok {
				t.Errorf("got %v, want %q", got, tt.want)
			}
		})
	}
}

func readyNode(name string) *corev1.Node {
	node := &corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}}
	node.Name = name
	return node
}
