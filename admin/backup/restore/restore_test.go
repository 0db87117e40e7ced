package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta/testrestmapper"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/util/uuid"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/kubernetes/scheme"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// state has an object in each line, after the resource under which it is stored.
const state = `namespaces {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
namespaces {apiVersion: v1, kind: Namespace, metadata: {name: other}}
configmaps {apiVersion: v1, kind: ConfigMap, metadata: {name: shop, namespace: other}}
configmaps {apiVersion: v1, kind: ConfigMap, metadata: {name: kube-root-ca.crt, namespace: shop}}
apps/statefulsets {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db, namespace: shop, uid: db}}
pods {apiVersion: v1, kind: Pod, metadata: {name: db-0, namespace: shop, OWNED}}
pods {apiVersion: v1, kind: Pod, metadata: {name: bare, namespace: shop}, spec: {nodeName: lost}}
pods {apiVersion: v1, kind: Pod, metadata: {name: done, namespace: shop}, status: {phase: Succeeded}}
secrets {apiVersion: v1, kind: Secret, metadata: {name: password, namespace: shop, OWNED}}
customresources/example.com/widgets {apiVersion: example.com/v1, kind: Widget, metadata: {name: w, namespace: shop}}
persistentvolumeclaims {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: shop, uid: data}, ` +
	`spec: {volumeName: old, resources: {requests: {storage: 1Gi}}}}
persistentvolumes {apiVersion: v1, kind: PersistentVolume, metadata: {name: old, annotations: {rookery.io/volume-home: two}}, ` +
	`spec: {capacity: {storage: 1Gi}, persistentVolumeReclaimPolicy: Retain, claimRef: {namespace: shop, name: data, uid: data}, ` +
	`csi: {driver: volumes.rookery.io, volumeHandle: old, volumeAttributes: {kind: replicated, copies: "2"}}}}`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// saved is the backup of state, with the files of its volume or without.
func saved(t *testing.T, files bool) *Contents {
	c := &Contents{Backup: &backup.Backup{}, volumes: persistentVolumes{}, budget: &budget{memory: 1 << 30}}
	if files {
		c.Volumes = []backup.Volume{{Name: "old", Claim: "shop/data", Bytes: 2048, Sum: "abc"}}
	}
	owned := "ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, uid: db, controller: true}]"
	for line := range strings.Lines(strings.ReplaceAll(state, "OWNED", owned)) {
		resource, text, _ := strings.Cut(line, " ")
		value, err := yaml.YAMLToJSON([]byte(text))
		must(t, err)
		obj, err := decode(value)
		must(t, err)
		if typed, _, err := scheme.Codecs.UniversalDeserializer().Decode(value, nil, nil); err == nil {
			var buf bytes.Buffer
			must(t, protobuf.NewSerializer(scheme.Scheme, scheme.Scheme).Encode(typed, &buf))
			value = buf.Bytes()
		}
		key := strings.ReplaceAll(registryPrefix+resource+"/"+obj.GetNamespace()+"/"+obj.GetName(), "//", "/")
		must(t, c.add(key, value, Options{Namespace: "shop"}))
	}
	return c
}

// site is a cluster that gives UIDs and binds claims, and whose write number failAt fails.
type site struct {
	Cluster
	t              *testing.T
	objects        *dynamicfake.FakeDynamicClient
	writes, failAt int
	filled         []string
}

var errCut = errors.New("the line is cut")

func newSite(t *testing.T, live ...runtime.Object) *site {
	for _, name := range []string{"one", "two"} {
		live = append(live, &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name},
			Status: v1.NodeStatus{Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}}})
	}
	client := fake.NewSimpleClientset(live...)
	s := &site{t: t, objects: dynamicfake.NewSimpleDynamicClient(runtime.NewScheme())}
	s.Cluster = Cluster{Client: client, Dynamic: s.objects, Kinds: testrestmapper.TestOnlyStaticRESTMapper(scheme.Scheme)}
	for _, verb := range []string{"create", "update"} {
		client.PrependReactor(verb, "*", s.write)
		s.objects.PrependReactor(verb, "*", s.write)
	}
	return s
}

func (s *site) write(action clienttesting.Action) (bool, runtime.Object, error) {
	if s.writes++; s.writes == s.failAt {
		return true, nil, errCut
	}
	switch obj := action.(clienttesting.CreateAction).GetObject().(type) {
	case *unstructured.Unstructured:
		if obj.GetUID() == "" {
			obj.SetUID(uuid.NewUUID())
			obj.Object["status"] = map[string]any{"phase": "Pending"}
		}
	case *v1.PersistentVolume:
		claims := v1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
		claim, err := s.objects.Tracker().Get(claims, "shop", obj.Spec.ClaimRef.Name)
		must(s.t, err)
		claim.(*unstructured.Unstructured).Object["status"] = map[string]any{"phase": "Bound"}
		must(s.t, s.objects.Tracker().Update(claims, claim, "shop"))
	}
	return false, nil, nil
}

func (s *site) restore(from *Contents, r Request) (*Plan, error) {
	r.Namespace = "shop"
	plan, err := s.Plan(s.t.Context(), from, r)
	if err != nil {
		return nil, err
	}
	_, err = s.Apply(s.t.Context(), plan, func(targets map[string]Target) error {
		if _, err := s.objects.Tracker().Get(v1.SchemeGroupVersion.WithResource("pods"), "shop", "bare"); err == nil && r.Claim == "" {
			s.t.Error("there is a pod before the volume has its files")
		}
		pv, err := s.Client.CoreV1().PersistentVolumes().Get(s.t.Context(), targets["old"].Volume, metav1.GetOptions{})
		must(s.t, err)
		volume.Filled(pv)
		if _, err = s.Client.CoreV1().PersistentVolumes().Update(s.t.Context(), pv, metav1.UpdateOptions{}); err == nil {
			s.filled = append(s.filled, targets["old"].Claim)
		}
		return err
	})
	return plan, err
}

func (s *site) get(plan *Plan, name string) *unstructured.Unstructured {
	step := plan.Steps[slices.IndexFunc(plan.Steps, func(s Step) bool { return s.Name == name })]
	obj, err := step.resource.Get(s.t.Context(), name, metav1.GetOptions{})
	must(s.t, err)
	return obj
}

func rendered(p *Plan) (text string) {
	for _, s := range p.Steps {
		text += strings.TrimSpace(fmt.Sprintf("%s %s %s %s", s.Action, s.Kind, s.Name, s.Note)) + "\n"
	}
	return text
}

func TestPlanChangesNothing(t *testing.T) {
	s := newSite(t)
	plan, err := s.Plan(t.Context(), saved(t, true), Request{Namespace: "shop"})
	must(t, err)
	want := `create Namespace shop
create Secret password
create PersistentVolumeClaim data 2KiB of files, in a new volume on two
create StatefulSet db
create Pod bare
skip Pod done it had finished, and would run again
skip Widget w the cluster does not have this kind in example.com/v1
`
	if rendered(plan) != want || s.writes > 0 || !slices.Equal(plan.Unserved, []string{"Widget.example.com"}) {
		t.Errorf("after %d writes, the plan is\n%s", s.writes, rendered(plan))
	}
}

// Whichever write fails, the next run ends with the same cluster.
func TestInterruptedAnywhere(t *testing.T) {
	for failAt, done := 1, false; !done; failAt++ {
		s := newSite(t)
		s.failAt = failAt
		_, err := s.restore(saved(t, true), Request{})
		if done = err == nil; !done && !errors.Is(err, errCut) {
			t.Fatalf("write %d: %v", failAt, err)
		}
		s.failAt = 0
		plan, err := s.restore(saved(t, true), Request{})
		must(t, err)
		volumes, err := s.Client.CoreV1().PersistentVolumes().List(t.Context(), metav1.ListOptions{})
		must(t, err)
		if len(volumes.Items) != 1 || !slices.Equal(s.filled, []string{"shop/data"}) || len(plan.Occupied) > 0 {
			t.Fatalf("write %d: %d volumes, filled %v, after\n%s", failAt, len(volumes.Items), s.filled, rendered(plan))
		}
		pv, claim := &volumes.Items[0], s.get(plan, "data")
		if volume.Name(pv) == "old" || volume.Wanted(pv) != 2 ||
			field(claim, "spec", "volumeName") != pv.Name || pv.Spec.ClaimRef.UID != claim.GetUID() {
			t.Errorf("write %d: the volume is %v", failAt, pv)
		}
		if owners := s.get(plan, "password").GetOwnerReferences(); len(owners) != 1 || owners[0].UID != s.get(plan, "db").GetUID() {
			t.Errorf("write %d: the Secret's owners are %v", failAt, owners)
		}
		if node := field(s.get(plan, "bare"), "spec", "nodeName"); node != nil {
			t.Errorf("the pod is bound to %s", node)
		}
	}
}

func TestExistingClaimIsNeverFilled(t *testing.T) {
	s, from := newSite(t), saved(t, false)
	_, err := s.restore(from, Request{Claim: "data", EmptyVolumes: true})
	must(t, err)
	plan, err := s.restore(saved(t, true), Request{Claim: "data"})
	if err != nil || plan.Changes() > 0 || !slices.Equal(plan.Occupied, []string{"data"}) {
		t.Fatalf("%v, after\n%s", err, rendered(plan))
	}
	plan, err = s.restore(saved(t, true), Request{Claim: "data", As: "monday", Peer: "one"})
	if err != nil || !slices.Equal(s.filled, []string{"shop/monday"}) || !strings.Contains(rendered(plan), "on one") {
		t.Errorf("%v: %v was filled, after\n%s", err, s.filled, rendered(plan))
	}
}

func TestRetainedVolumeIsBoundAgain(t *testing.T) {
	from := saved(t, false)
	s := newSite(t, from.volumes["old"].DeepCopy())
	plan, err := s.restore(from, Request{Claim: "data"})
	must(t, err)
	pv, err := s.Client.CoreV1().PersistentVolumes().Get(t.Context(), "old", metav1.GetOptions{})
	if err != nil || pv.Spec.ClaimRef.UID != s.get(plan, "data").GetUID() || len(s.filled) > 0 {
		t.Errorf("%v, %v, after\n%s", pv, err, rendered(plan))
	}
}

func TestAClaimOnANASGetsItsDirectoryAgain(t *testing.T) {
	from, s := saved(t, false), newSite(t)
	old := from.volumes["old"]
	old.Spec.CSI.Driver, old.Spec.PersistentVolumeReclaimPolicy, old.Status.Phase = "nfs.rookery.io", "Delete", "Bound"
	plan, err := s.restore(from, Request{Claim: "data"})
	must(t, err)
	pv, err := s.Client.CoreV1().PersistentVolumes().Get(t.Context(), "old", metav1.GetOptions{})
	if err != nil || pv.Spec.PersistentVolumeReclaimPolicy != "Retain" || !slices.Equal(from.volumes.onShares(), []string{"shop/data"}) {
		t.Errorf("%v, %v, after\n%s", pv, err, rendered(plan))
	}
}

func TestFilesThatDoNotFitAreRefused(t *testing.T) {
	for free, want := range map[int64]string{2048: "<nil>", 1024: "on two has space for 1KiB"} {
		s := newSite(t)
		s.Pools = func(context.Context) ([]inventory.Pool, error) {
			return []inventory.Pool{{Peer: "two", Name: volume.DefaultPool, Size: 1 << 30, Room: free}}, nil
		}
		_, err := s.Plan(t.Context(), saved(t, true), Request{Namespace: "shop"})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %d bytes: %v", free, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	locked := saved(t, true)
	locked.Locked = []string{"other/x", "shop/token"}
	cases := map[string]struct {
		from *Contents
		Request
	}{
		"no claim nix in namespace shop: it has data": {saved(t, true), Request{Claim: "nix"}},
		"no peer three":                {saved(t, true), Request{Peer: "three"}},
		"--empty-volumes":              {saved(t, false), Request{}},
		"the Secrets token is neither": {locked, Request{}},
	}
	for _, want := range slices.Sorted(maps.Keys(cases)) {
		s := newSite(t)
		_, err := s.restore(cases[want].from, cases[want].Request)
		if err == nil || !strings.Contains(err.Error(), want) || s.writes > 0 {
			t.Errorf("%v after %d writes, want %q", err, s.writes, want)
		}
	}
}

func TestAClaimWaitsForAnImportOnlyIfItHadNoFiles(t *testing.T) {
	for _, hadFiles := range []bool{true, false} {
		s, from := newSite(t), saved(t, false)
		for _, o := range from.objects {
			if kindOf(o) == kindClaim {
				o.SetAnnotations(map[string]string{volume.ImportAnnotation: volume.ImportFirst})
			}
		}
		if !hadFiles {
			volume.AwaitImport(from.volumes["old"])
		}
		plan, err := s.restore(from, Request{Claim: "data", EmptyVolumes: hadFiles})
		must(t, err)
		if _, waits := s.get(plan, "data").GetAnnotations()[volume.ImportAnnotation]; waits == hadFiles {
			t.Errorf("it had files: %t; it waits: %t, after\n%s", hadFiles, waits, rendered(plan))
		}
	}
}

func TestKeptDataAndReleasedFoldersAreGaps(t *testing.T) {
	c, claim := saved(t, true), &v1.PersistentVolumeClaim{Kind: "PersistentVolumeClaim", APIVersion: "v1", Namespace: "blog", Name: "data"}
	claim.Annotations = map[string]string{volume.FormerDataAnnotation: "id"}
	folder.Status{State: folder.Released}.Set(claim)
	var stored bytes.Buffer
	must(t, protobuf.NewSerializer(scheme.Scheme, scheme.Scheme).Encode(claim, &stored))
	must(t, c.add(registryPrefix+"persistentvolumeclaims/blog/data", stored.Bytes(), Options{}))
	if gaps := fmt.Sprint(c.Gaps()); !strings.Contains(gaps, "the kept data that blog/data waits for") ||
		!strings.Contains(gaps, "changes to the folders blog/data") {
		t.Errorf("the gaps are %s", gaps)
	}
}
