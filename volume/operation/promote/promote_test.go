package promote

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// awayPeer says that h1 is away, and that h2 has a copy.
type awayPeer struct{}

func (awayPeer) Promotion(_ context.Context, name string) (inventory.Promotion, error) {
	return inventory.Promotion{Peer: "h1", Away: true, Waits: "waits for h1",
		Volumes: []inventory.PromotedVolume{{Name: name, Claim: "shop/db", Copies: []inventory.Copy{{Peer: "h2"}}}}}, nil
}

func TestPromotion(t *testing.T) {
	for _, tt := range []struct {
		home, says string // home is the volume's after the peers have answered; "": they do not
		pods       int
	}{
		{"h2", "shop/db failed over to the copy on h2.\nPod db-0 is deleted", 0},
		{"h1", "h1 has come back meanwhile", 1},
		{"", "timed out", 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			must := func(err error) {
				if err != nil {
					t.Error(err)
				}
			}
			found := volume.Found{Name: "pv", Peer: "h1"}
			claim, err := found.Claim("shop", "db")
			must(err)
			pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db-0"}}
			pod.Spec.NodeName, pod.Spec.Volumes = "h1", []v1.Volume{{VolumeSource: v1.VolumeSource{
				PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: "db"}}}}
			api := fake.NewSimpleClientset(claim, pod, found.Volume(claim, nil))
			asked := func() string {
				pv, err := api.CoreV1().PersistentVolumes().Get(t.Context(), "pv", metav1.GetOptions{})
				must(err)
				return pv.Annotations[volume.PromoteAnnotation]
			}
			time.AfterFunc(time.Second, func() {
				if found.Peer = tt.home; tt.home != "" && asked() == "h2" {
					_, err := api.CoreV1().PersistentVolumes().Update(t.Context(), found.Volume(claim, nil), metav1.UpdateOptions{})
					must(err)
				}
			})
			var out strings.Builder
			p := Promoter{API: api, Peers: awayPeer{}}
			plan, err := p.Plan(t.Context(), "shop", "db", "")
			must(err)
			fmt.Fprintln(&out, p.Run(t.Context(), plan, &out))
			pods, err := api.CoreV1().Pods("shop").List(t.Context(), metav1.ListOptions{})
			if must(err); !strings.Contains(out.String(), tt.says) || len(pods.Items) != tt.pods || asked() != "" {
				t.Errorf("want %q; %d pods, the request is %q, after\n%s", tt.says, len(pods.Items), asked(), &out)
			}
		})
	}
}

// silentPeer says that h2 has an outdated copy, and that h3 with the copy in sync has not answered.
type silentPeer struct{ away bool }

func (s silentPeer) Promotion(ctx context.Context, name string) (inventory.Promotion, error) {
	costs, err := awayPeer{}.Promotion(ctx, name)
	costs.Volumes[0].Copies[0].Outdated, costs.Silent = true, []inventory.Copy{{Peer: "h3", Away: s.away}}
	return costs, err
}

func TestAnOutdatedCopyIsNotTakenInSilence(t *testing.T) {
	found := volume.Found{Name: "pv", Peer: "h1"}
	claim, err := found.Claim("shop", "db")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		away    bool
		named   string
		refused bool
	}{{false, "", true}, {false, "h2", false}, {true, "", false}} {
		p := Promoter{API: fake.NewSimpleClientset(claim, found.Volume(claim, nil)), Peers: silentPeer{tt.away}}
		if plan, err := p.Plan(t.Context(), "shop", "db", tt.named); (err != nil) != tt.refused || err == nil && plan.Better().Peer != "h3" {
			t.Errorf("%+v: %+v, %v", tt, plan, err)
		}
	}
}

func TestNoPromotionDuringARestore(t *testing.T) {
	found := volume.Found{Name: "pv", Peer: "h1"}
	claim, err := found.Claim("shop", "db")
	if err != nil {
		t.Fatal(err)
	}
	pv := found.Volume(claim, nil)
	p := Promoter{API: fake.NewSimpleClientset(claim, pv), Peers: awayPeer{}}
	earlier, err := p.Plan(t.Context(), "shop", "db", "")
	if err != nil {
		t.Fatal(err)
	}
	pv.Annotations[volume.RestoreAnnotation] = "h3/kept/1/pv"
	p.API = fake.NewSimpleClientset(claim, pv)
	_, err = p.Plan(t.Context(), "shop", "db", "")
	for _, err := range []error{err, p.Run(t.Context(), earlier, io.Discard)} {
		if !strings.Contains(fmt.Sprint(err), "shop/db is being restored") {
			t.Error(err)
		}
	}
}

// Each volume is the peers with a copy of it, the newest first.
func TestChooseCopies(t *testing.T) {
	for _, c := range []struct{ name, volumes, peer, want string }{
		{"the newest", "h3,h2", "", "h3"},
		{"one moment before the newest", "h3,h2 h2", "", "h2 h2"},
		{"nobody has all", "h3 h2", "", "h3 h2"},
		{"on a person's word", "h3,h2 h3,h2", "h2", "h2 h2"},
		{"that peer has none", "h3", "h2", "h2 has no copy"},
		{"there is none", "h3 ,", "", "from a backup"},
	} {
		costs := inventory.Promotion{Peer: "h1", Waits: "waits"}
		for _, peers := range strings.Fields(c.volumes) {
			v := inventory.PromotedVolume{}
			for _, peer := range strings.FieldsFunc(peers, func(r rune) bool { return r == ',' }) {
				v.Copies = append(v.Copies, inventory.Copy{Peer: peer})
			}
			costs.Volumes = append(costs.Volumes, v)
		}
		chosen, err := chooseCopies(costs, c.peer)
		var got []string
		for _, one := range chosen {
			got = append(got, one.Peer)
		}
		if err == nil && strings.Join(got, " ") != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, %v", c.name, got, err)
		}
	}
	if _, err := chooseCopies(inventory.Promotion{Peer: "h1"}, ""); err == nil {
		t.Error("a volume that does not wait is promoted")
	}
}
