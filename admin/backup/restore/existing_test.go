package restore

import (
	"maps"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/volume"
)

// has puts an object of the core group into the cluster.
func (s *site) has(resource, text string) {
	obj := &unstructured.Unstructured{}
	must(s.t, obj.UnmarshalJSON([]byte(text)))
	must(s.t, s.objects.Tracker().Create(v1.SchemeGroupVersion.WithResource(resource), obj, obj.GetNamespace()))
}

// `rookery volumes restore` has made a bare namespace, and a new claim with the old volume.
func TestAfterKeptDataWasRestored(t *testing.T) {
	from := saved(t, true)
	from.objects[0].SetLabels(map[string]string{"team": "a", "tier": "old"})
	from.objects[0].SetAnnotations(map[string]string{"owner": "ann"})
	s := newSite(t, from.volumes["old"].DeepCopy())
	s.has("namespaces", `{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"shop","labels":{"tier":"new"}}}`)
	s.has("persistentvolumeclaims", `{"apiVersion":"v1","kind":"PersistentVolumeClaim",
		"metadata":{"name":"data","namespace":"shop","uid":"new"},"spec":{"volumeName":"old"}}`)
	plan, err := s.restore(from, Request{Claim: "data"})
	must(t, err)
	if s.writes > 0 || !strings.Contains(rendered(plan), "keep Namespace shop it lacks the saved label team") {
		t.Errorf("after %d writes for one claim:\n%s", s.writes, rendered(plan))
	}
	plan, err = s.restore(from, Request{})
	must(t, err)
	want := "update Namespace shop it gets the saved label team, annotation owner; it keeps its own value of label tier\n"
	if !strings.HasPrefix(rendered(plan), want) || len(plan.Occupied) > 0 || !slices.Equal(plan.Intact, []string{"data"}) {
		t.Errorf("occupied: %v, after\n%s", plan.Occupied, rendered(plan))
	}
	ns := s.get(plan, "shop")
	if !maps.Equal(ns.GetLabels(), map[string]string{"team": "a", "tier": "new"}) || ns.GetAnnotations()["owner"] != "ann" {
		t.Errorf("the namespace is %v", ns)
	}
}

func TestPlanWarnsOfAClaimWhosePeerWasRemoved(t *testing.T) {
	for home, warnings := range map[string]int{"two": 0, "removed": 1} {
		from := saved(t, true)
		pv := from.volumes["old"].DeepCopy()
		pv.Spec.CSI.VolumeAttributes["kind"] = volume.KindLocal
		pv.Spec.NodeAffinity = &v1.VolumeNodeAffinity{Required: &v1.NodeSelector{NodeSelectorTerms: []v1.NodeSelectorTerm{{
			MatchExpressions: []v1.NodeSelectorRequirement{{Key: v1.LabelHostname, Operator: v1.NodeSelectorOpIn, Values: []string{home}}},
		}}}}
		s := newSite(t, pv)
		s.has("persistentvolumeclaims", `{"apiVersion":"v1","kind":"PersistentVolumeClaim",
			"metadata":{"name":"data","namespace":"shop","uid":"data"},"spec":{"volumeName":"old"}}`)
		plan, err := s.restore(from, Request{})
		must(t, err)
		if len(plan.Warnings) != warnings || strings.Contains(rendered(plan), "stays as it is") != (warnings == 0) || len(s.filled) > 0 {
			t.Errorf("on %s: warnings %q, filled %v, after\n%s", home, plan.Warnings, s.filled, rendered(plan))
		}
	}
}

func TestVolumeThatIsNotInTheStateIsNoFailure(t *testing.T) {
	c := saved(t, true)
	c.Volumes = append(c.Volumes, backup.Volume{Name: "later", Claim: "shop/later"})
	if c.judgeVolumes(map[string]error{"old": nil, "later": nil}); c.Lacking() != nil || c.Volumes[1].Lacks == "" {
		t.Errorf("%v: %+v", c.Lacking(), c.Volumes)
	}
}

func TestVolumeOfADeletedClaimIsNotMissed(t *testing.T) {
	for phase, missed := range map[v1.PersistentVolumePhase]int{v1.VolumeBound: 1, v1.VolumeReleased: 0} {
		c := saved(t, true)
		pv := c.volumes["old"]
		pv.Status.Phase, pv.Spec.PersistentVolumeReclaimPolicy = phase, v1.PersistentVolumeReclaimDelete
		c.Volumes, c.Unsaved = nil, nil
		if c.judgeVolumes(nil); len(c.Unsaved) != missed {
			t.Errorf("%s: %v", phase, c.Unsaved)
		}
	}
}

func TestPlanSaysHowToAttachALiveFolder(t *testing.T) {
	from := saved(t, true)
	for _, obj := range from.objects {
		if obj.GetKind() == kindClaim {
			obj.SetAnnotations(map[string]string{"rookery.io/folder": `{"peer":"one","path":"/srv/www","state":"attached"}`})
		}
	}
	for request, want := range map[Request]bool{{Namespace: "shop"}: true, {Namespace: "shop", Claim: "data", As: "copy"}: false} {
		plan, err := newSite(t).Plan(t.Context(), from, request)
		must(t, err)
		if got := strings.Join(plan.Warnings, "\n"); strings.Contains(got, `live folder "/srv/www" on one`) != want {
			t.Errorf("%+v: %q", request, got)
		}
	}
}
