package imageupdate

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume"
)

const ref = "reg.test/app:1"

// world has the Deployment shop/web with one pod. Version N of its image has the index sha256:aaa…N, and the manifest
// sha256:mN, which is what a pod's status shows.
type world struct {
	*Updater
	t      *testing.T
	api    Clients
	store  raftstore.Store
	pod    *corev1.Pod
	tag    string // the version at the registry; empty: it is unreachable
	loaded bool
	pulled []string
	leader *leader
}

func index(version string) string { return "sha256:" + strings.Repeat("a", 63) + version }

func newWorld(t *testing.T, policy string) *world {
	d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{
		Namespace: "shop", Name: "web", UID: "1", Annotations: map[string]string{Annotation: policy},
		Labels: map[string]string{workloads.SourceLabel: "shop.site"},
	}}
	d.Spec.Template.Spec.Containers = []corev1.Container{{Name: "c", Image: ref}}
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	w := &world{t: t, tag: "1", store: raftstore.NewMemory()}
	w.api = Clients{fake.NewSimpleClientset(d, node), dynamicfake.NewSimpleDynamicClient(apiruntime.NewScheme(), source(""))}
	w.Updater = New(Config{Store: w.store, Clients: func() (Clients, error) { return w.api, nil }, Log: slog.New(slog.DiscardHandler)})
	w.elect()
	w.rollOut("first")
	return w
}

func source(hold string) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": delivery.APIVersion, "kind": delivery.Kind,
		"metadata": map[string]any{"namespace": "shop", "name": "site"}, "spec": map[string]any{"hold": hold},
	}}
}

func (w *world) must(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) elect() {
	w.leader = &leader{Config: w.cfg, fetched: map[workload]fetch{}, Term: Term{
		Every: time.Hour, Site: w, Pods: func() ([]*corev1.Pod, error) { return []*corev1.Pod{w.pod}, nil },
		Resolve: func(context.Context, string, []corev1.Secret) (string, error) {
			if w.tag == "" {
				return "", runtime.ErrUnreachable
			}
			return "reg.test/app@" + index(w.tag), nil
		},
	}}
}

func (w *world) Survey(_ context.Context, _ string, q facts.Question) []facts.Peer {
	peer := facts.Peer{Images: map[string]facts.Image{}}
	for _, name := range q.Images {
		if version := name[len(name)-1:]; strings.Contains(name, "sha256:m") {
			peer.Images[name] = facts.Image{ID: version, Index: index(version), Loaded: w.loaded}
		} else if version == "x" && len(w.pulled) > 0 { // another architecture of version 1 was rebuilt
			peer.Images[name] = facts.Image{ID: "1", Index: index("1")}
		}
	}
	return []facts.Peer{peer}
}

func (w *world) Pull(_ context.Context, _ string, p facts.Pull) (facts.Image, error) {
	w.pulled = append(w.pulled, p.Ref)
	return facts.Image{}, nil
}

func (w *world) edit(change func(*appsv1.Deployment)) *appsv1.Deployment {
	deployments := w.api.Typed.AppsV1().Deployments("shop")
	d, err := deployments.Get(w.t.Context(), "web", metav1.GetOptions{})
	w.must(d, err)
	change(d)
	w.must(deployments.Update(w.t.Context(), d, metav1.UpdateOptions{}))
	return d
}

// rollOut replaces the pod by one of the template, which pulls always. It returns the version that runs.
func (w *world) rollOut(revision string) string {
	template := w.edit(func(*appsv1.Deployment) {}).Spec.Template
	w.pod = &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	w.pod.Namespace, w.pod.Labels = "shop", map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: revision}
	w.pod.OwnerReferences = []metav1.OwnerReference{{Kind: "ReplicaSet", Name: "web-" + revision, Controller: new(true)}}
	images, err := w.Pin(w.t.Context(), &w.pod.ObjectMeta)
	w.must(images, err)
	version := w.tag
	if image := images[ref]; image != "" {
		w.pod.Spec.Containers[0].Image, version = image, image[len(image)-1:]
	}
	w.pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "c", ImageID: "reg.test/app@sha256:m" + version}}
	return version
}

// expect reconciles, and wants the template to have that version and the status to have these words. A second round
// must write nothing.
func (w *world) expect(check bool, version, words string) {
	w.t.Helper()
	w.must(nil, w.leader.reconcile(w.t.Context(), check))
	w.must(nil, w.leader.reconcile(w.t.Context(), false))
	before := w.store.Revision()
	w.must(nil, w.leader.reconcile(w.t.Context(), check))
	entries, err := read(w.store)
	w.must(entries, err)
	said := ""
	for _, p := range problems(entries) {
		said += p.What
	}
	pin := pinsOf(w.edit(func(*appsv1.Deployment) {}).Spec.Template.Annotations)[ref]
	if strings.TrimPrefix(pin, index("")) != version || !strings.Contains(said, words) || (said == "") != (words == "") {
		w.t.Fatalf("the template has %q, and status says %q; want %q and %q", pin, said, version, words)
	}
	if w.store.Revision() != before {
		w.t.Fatal("an idle leader has written")
	}
}

func (w *world) runs(revision, want string) {
	w.t.Helper()
	if got := w.rollOut(revision); got != want {
		w.t.Fatalf("revision %s runs version %s, want %s", revision, got, want)
	}
}

func TestNewerImagesAreOnlyReported(t *testing.T) {
	w := newWorld(t, "")
	start := w.store.Revision()
	w.expect(true, "", "")
	w.tag = ""
	w.expect(true, "", "")
	w.tag, w.loaded = "2", true
	w.expect(true, "", "")
	if w.store.Revision() != start {
		t.Error("something was written without a newer image")
	}
	w.loaded = false
	w.expect(true, "", "newer images for "+ref)
	w.tag = "3"
	w.runs("restarted", "3")
	w.expect(false, "", "")
	if len(w.pulled) > 0 {
		t.Errorf("%q was pulled", w.pulled)
	}
}

func TestAnUpdateWaitsForARestore(t *testing.T) {
	w, found := newWorld(t, "always"), volume.Found{Name: "pv", Peer: "h1"}
	claim, err := found.Claim("shop", "db")
	w.must(claim, err)
	pv, volumes := found.Volume(claim, nil), w.api.Typed.CoreV1().PersistentVolumes()
	pv.Annotations[volume.RestoreAnnotation] = "h1/kept/1/pv"
	w.must(volumes.Create(t.Context(), pv, metav1.CreateOptions{}))
	w.tag, w.pod.Spec.Volumes = "2", []corev1.Volume{{VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "db"}}}}
	w.expect(true, "", "claim shop/db is being restored")
	w.must(volumes.Update(t.Context(), found.Volume(claim, nil), metav1.UpdateOptions{}))
	w.expect(false, "2", "not all pods run it")
}

func TestUndoReturnsToTheOldDigestAndStays(t *testing.T) {
	w := newWorld(t, "always")
	w.tag = "2"
	w.expect(true, "2", "not all pods run it")
	w.runs("second", "2")
	w.expect(false, "2", "")

	w.edit(func(d *appsv1.Deployment) { d.Spec.Template.Annotations = nil })
	w.elect()
	w.runs("first", "1")
	w.expect(true, "", "it was undone")
	w.runs("restarted", "1")

	w.tag = "3"
	w.expect(true, "3", "not all pods run it")
	w.runs("third", "3")
	w.expect(false, "3", "")
	w.edit(func(d *appsv1.Deployment) { d.Spec.Template.Annotations = nil })
	w.runs("replaced", "3")

	w.tag = "4"
	w.edit(func(d *appsv1.Deployment) { d.UID = "2" })
	w.runs("restarted", "4")
}

func TestAnUpdateWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // which begins at midnight
		w := newWorld(t, "02:00-03:00")
		hold := func(why string) {
			w.must(w.api.Dynamic.Resource(delivery.Resource()).Namespace("shop").Update(t.Context(), source(why), metav1.UpdateOptions{}))
		}
		w.tag = ""
		w.expect(true, "", "cannot be reached")
		w.tag = "2"
		w.expect(true, "", "waits for the window")
		if len(w.pulled) != 1 || w.pulled[0] != ref+"@"+index("2") {
			t.Errorf("%q was pulled ahead", w.pulled)
		}
		time.Sleep(2 * time.Hour)
		w.tag = ""
		hold("stocktaking")
		w.expect(true, "", "shop/site is on hold")
		hold("")
		labels := map[string]string{"app.halted.rookery.io/1": "stop"}
		w.edit(func(d *appsv1.Deployment) { d.Labels, labels = labels, d.Labels })
		w.expect(false, "", "stopped")
		w.edit(func(d *appsv1.Deployment) { d.Labels, d.Spec.Paused = labels, true })
		w.expect(false, "", "rollout is paused")
		w.edit(func(d *appsv1.Deployment) { d.Spec.Paused, d.Annotations[Annotation] = false, "nightly" })
		w.expect(false, "", "malformed")
		w.edit(func(d *appsv1.Deployment) { d.Annotations[Annotation] = "02:00-03:00" })
		w.expect(false, "2", "not all pods run it")
	})
}

func TestAnImageThatAWebhookSetsIsExplained(t *testing.T) {
	w := newWorld(t, "always")
	w.pod.Spec.Containers[0].Image, w.tag = "mirror.test/app:1", "2"
	w.expect(true, "", "a webhook sets it")
}

func TestALoadedImageIsExplained(t *testing.T) {
	w := newWorld(t, "always")
	w.loaded, w.tag = true, "2"
	w.expect(true, "", "loaded by hand")
}

func TestMovable(t *testing.T) {
	for ref, want := range map[string]bool{
		"app": true, "app:1": true, "reg:5000/app:1@sha256:a": true, "reg:5000/app@sha256:a": false, "localhost/app:1": false,
	} {
		if movable(ref) != want {
			t.Errorf("%s: want %v", ref, want)
		}
	}
}

func TestARebuildForAnotherArchitectureRestartsNothing(t *testing.T) {
	w := newWorld(t, "always")
	w.tag = "x"
	w.expect(true, "", "")
	w.tag = "2"
	w.expect(true, "2", "not all pods run it")
}

func TestARebuildForOneOfTheSitesArchitecturesCounts(t *testing.T) {
	old, next := "app@"+index("1"), "app@"+index("2")
	amd := facts.Peer{Images: map[string]facts.Image{old: {ID: "amd"}, next: {ID: "amd"}}}
	arm := facts.Peer{Images: map[string]facts.Image{old: {ID: "arm"}, next: {ID: "arm-2"}}}
	spare := facts.Peer{Images: map[string]facts.Image{old: {ID: "amd"}}}
	if !(catalog{amd, spare}).unchanged([]string{old}, next) || (catalog{amd, arm}).unchanged([]string{old}, next) {
		t.Error("the verdict is not by the peers' own architectures")
	}
}
