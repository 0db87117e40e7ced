package drain

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/volume"
)

// The volume has a copy on h3, and none on h2.
func TestPrepare(t *testing.T) {
	note := func(s *site, key, value string) { s.Volumes[0].Annotations[key] = value }
	state := func(s *site, more string) {
		note(s, volume.StateAnnotation, `{"history":[{"number":1,"primary":"h1"}]`+more+`}`)
	}
	for name, tt := range map[string]struct {
		change        func(*site)
		target, waits string
	}{
		"in sync":          {func(*site) {}, "", ""},
		"behind":           {func(s *site) { state(s, "") }, "h3", "copied to h3"},
		"cordoned":         {func(s *site) { s.Nodes[2].Spec.Unschedulable = true }, "h2", "copied to h2"},
		"no room":          {func(s *site) { s.Nodes[2].Status.Allocatable = nil }, "h2", "copied to h2"},
		"nowhere to go":    {func(s *site) { s.Nodes = s.Nodes[:1] }, "", ""},
		"the home is dead": {func(s *site) { state(s, ""); s.Nodes[0].Status.Conditions = nil }, "", ""},
		"the pod stays":    {func(s *site) { state(s, ""); s.Pods[0].UID = "2" }, "", ""},
		"caught up":        {func(s *site) { note(s, volume.TargetAnnotation, "h3") }, "h3", ""},
		"refused": {func(s *site) { note(s, volume.TargetAnnotation, "h3"); state(s, `,"refusing":["h3"]`) },
			"h2", "copied to h2"},
		"no pool":   {func(s *site) { state(s, ""); note(s, volume.PoolAnnotation, "big") }, "", "no other node has the pool big"},
		"a restore": {func(s *site) { note(s, volume.RestoreAnnotation, "h3/kept/1/") }, "", "shop/data is being restored"},
	} {
		s := newSite()
		s.Nodes = append(s.Nodes, s.Nodes[1])
		s.Nodes[2].Name = "h3"
		s.mount(t, 0)
		note(s, volume.MadeAnnotation, "true")
		note(s, volume.CopiesAnnotation, "h3")
		state(s, `,"inSync":["h3"]`)
		tt.change(s)
		api, scope, pods := fake.NewSimpleClientset(&s.Volumes[0]), Scope{Nodes: []string{"h1"}}, []types.UID{"1"}
		target := func() string {
			list, err := api.CoreV1().PersistentVolumes().List(t.Context(), metav1.ListOptions{})
			if err != nil {
				t.Fatal(err)
			}
			s.Volumes = list.Items
			return s.Volumes[0].Annotations[volume.TargetAnnotation]
		}
		for range 2 {
			waits, err := scope.Prepare(t.Context(), api, s.State, pods)
			if to := target(); err != nil || to != tt.target || !strings.Contains(waits["1"], tt.waits) ||
				tt.waits == "" && len(waits) > 0 {
				t.Errorf("%s: the target is %q, and %v waits (%v)", name, to, waits, err)
			}
		}
		if err := scope.CallOff(t.Context(), api, s.State, pods); err != nil || target() != "" {
			t.Errorf("%s: called off, the target is %q (%v)", name, target(), err)
		}
	}
}
