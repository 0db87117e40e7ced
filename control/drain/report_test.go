package drain

import (
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume"
)

// site is a drain of h1, which has the pod web of a ReplicaSet. h2 can take it.
type site struct {
	State
	request *Request
	budgets []policyv1.PodDisruptionBudget
}

func newSite() *site {
	s := &site{}
	for _, name := range []string{"h1", "h2"} {
		s.Nodes = append(s.Nodes, v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: v1.NodeStatus{
			Conditions:  []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}},
			Allocatable: v1.ResourceList{v1.ResourcePods: resource.MustParse("10")},
		}})
	}
	s.Pods = []v1.Pod{{Spec: v1.PodSpec{NodeName: "h1"}, ObjectMeta: metav1.ObjectMeta{
		Namespace: "shop", Name: "web", UID: "1", OwnerReferences: []metav1.OwnerReference{{Kind: "ReplicaSet", Controller: new(true)}},
	}}}
	return s
}

func (s *site) begin() {
	s.request, s.Nodes[0].Spec.Unschedulable = &Request{Pods: []types.UID{"1"}, Accepted: true}, true
}

// mount gives the pod a volume on h1: class 0 is replicated, and 1 local.
func (s *site) mount(t *testing.T, class int) {
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data"}}
	pv, err := volume.Provision(claim, volume.Classes()[class], "h1", nil)
	if err != nil {
		t.Fatal(err)
	}
	s.Volumes = append(s.Volumes, *pv)
	source := v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
	s.Pods[0].Spec.Volumes = []v1.Volume{{VolumeSource: source}}
}

func TestLook(t *testing.T) {
	scratch := []v1.Volume{{Name: "cache", VolumeSource: v1.VolumeSource{EmptyDir: &v1.EmptyDirVolumeSource{}}}}
	budget := policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "all"}}
	budget.Spec.Selector = &metav1.LabelSelector{}
	for name, tt := range map[string]struct {
		change func(*site)
		want   []string // the beginning of each line
	}{
		"a plan": {func(*site) {}, []string{"planned 0", "web leaves ||"}},
		"an emptyDir": {func(s *site) { s.Pods[0].Spec.Volumes = scratch },
			[]string{"planned 0", "web leaves |the files of its emptyDir volume cache"}},
		"no controller": {func(s *site) { s.Pods[0].OwnerReferences = nil }, []string{"planned 0", "web leaves |it has no controller"}},
		"one that has ended": {func(s *site) { s.Pods[0].OwnerReferences, s.Pods[0].Status.Phase = nil, v1.PodSucceeded },
			[]string{"planned 0", "web leaves ||"}},
		"nowhere to go": {func(s *site) { s.Nodes[1].Spec.Unschedulable = true },
			[]string{"planned 0", "web leaves ||its replacement will wait, with nowhere to run: h2 is cordoned"}},
		"tied by a local volume": {func(s *site) { s.mount(t, 1) },
			[]string{"planned 0", "web leaves ||claim data is local, so its replacement waits until h1", "shop/data stays"}},
		"a budget": {func(s *site) { s.budgets = append(s.budgets, budget) },
			[]string{"planned 0", "web leaves ||PodDisruptionBudget all"}},
		"an older leader": {func(s *site) { s.begin(); s.request.Accepted = false }, []string{"asked 0", "web leaves"}},
		"refused": {func(s *site) { s.begin(); s.request.Refused = map[types.UID]string{"1": "no"} },
			[]string{"draining 0", "web leaves ||no"}},
		"a DaemonSet": {func(s *site) { s.begin(); s.request.Pods, s.Pods[0].OwnerReferences[0].Kind = nil, "DaemonSet" },
			[]string{"drained 0", "web stays"}},
		"a latecomer":      {func(s *site) { s.begin(); s.Pods[0].UID = "2" }, []string{"blocked 1", "web stuck ||it came after"}},
		"a volume in use":  {func(s *site) { s.begin(); s.mount(t, 0) }, []string{"draining 0", "web leaves", "shop/data leaves"}},
		"a volume is last": {func(s *site) { s.begin(); s.mount(t, 0); s.Pods = nil }, []string{"draining 1", "shop/data leaves"}},
		"a local volume":   {func(s *site) { s.begin(); s.mount(t, 1); s.Pods = nil }, []string{"drained 1", "shop/data stays"}},
		"a volume without a taker": {func(s *site) { s.begin(); s.mount(t, 0); s.Pods, s.Nodes = nil, s.Nodes[:1] },
			[]string{"blocked 1", "shop/data stuck"}},
	} {
		s := newSite()
		tt.change(s)
		r, err := Look(&s.Nodes[0], s.request, s.State, s.budgets)
		got := []string{fmt.Sprint(r.Phase, " ", r.Gone)}
		for _, p := range r.Pods {
			got = append(got, fmt.Sprintf("%s %s |%s|%s", p.Name, p.Outlook, p.Loses, p.Why))
		}
		for _, v := range r.Volumes {
			got = append(got, fmt.Sprint(v.Claim, " ", v.Outlook))
		}
		ok := err == nil && len(got) == len(tt.want)
		for i := 0; ok && i < len(got); i++ {
			ok = strings.HasPrefix(got[i], tt.want[i])
		}
		if !ok {
			t.Errorf("%s: got %q (%v), want %q", name, got, err, tt.want)
		}
	}
}
