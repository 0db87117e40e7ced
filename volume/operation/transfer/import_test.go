package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/volume"
)

// site has the peers h1, which answers, and h2, and the claim shop/data. It makes the claim's volume on the peer that is
// selected.
type site struct {
	*fake.Clientset
	t     *testing.T
	files string // that the volume got
	full  bool
}

func newSite(t *testing.T, objects ...runtime.Object) *site {
	ready := v1.NodeStatus{Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}}
	s := &site{t: t, Clientset: fake.NewSimpleClientset(append(objects, newClaim(),
		&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}, Status: ready},
		&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h2"}, Status: ready})...)}
	s.PrependReactor("patch", "persistentvolumeclaims", func(a clienttesting.Action) (bool, runtime.Object, error) {
		_, peer, _ := strings.Cut(string(a.(clienttesting.PatchAction).GetPatch()), selectedNode+`":"`)
		s.provision(peer[:2], func(pv *v1.PersistentVolume) { pv.Annotations[volume.MadeAnnotation] = "true" })
		return true, nil, nil
	})
	return s
}

func newClaim() *v1.PersistentVolumeClaim {
	return &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data"}}
}

func (s *site) provision(peer string, change func(*v1.PersistentVolume)) {
	claim := newClaim()
	pv, err := volume.Provision(claim, volume.Classes()[0], peer, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	pv.Name, claim.Spec.VolumeName = "pv", "pv"
	change(pv)
	claims := v1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
	if err := errors.Join(s.Tracker().Add(pv), s.Tracker().Update(claims, claim, "shop")); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) Self(context.Context) (string, error) { return "h1", nil }

func (s *site) ReadVolume(context.Context, string) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(s.files)), nil
}

func (s *site) FillVolume(_ context.Context, _ string, archive io.Reader) error {
	if s.full {
		return errors.New("no space left")
	}
	data, err := io.ReadAll(archive)
	if s.files = string(data); err != nil {
		return errors.New("the request broke off")
	}
	return nil
}

// state is the volume's home, its files, and the pods.
func (s *site) state() string {
	pv, err1 := s.CoreV1().PersistentVolumes().Get(s.t.Context(), "pv", metav1.GetOptions{})
	pods, err2 := s.CoreV1().Pods("shop").List(s.t.Context(), metav1.ListOptions{})
	if err := errors.Join(err1, err2); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s %s pods:%d", volume.Home(pv), s.files, len(pods.Items))
}

func TestImport(t *testing.T) {
	made := func(pv *v1.PersistentVolume) { pv.Annotations[volume.MadeAnnotation] = "true" }
	awaits := func(pv *v1.PersistentVolume) { volume.Await(pv, "h1") }
	pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db",
		OwnerReferences: []metav1.OwnerReference{{Kind: "StatefulSet", Controller: new(true)}}}}
	pod.Spec.NodeName, pod.Spec.Volumes = "h2", []v1.Volume{{VolumeSource: v1.VolumeSource{
		PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}}
	for name, tt := range map[string]struct {
		volume           func(*v1.PersistentVolume) // on h1; nil: there is none
		pods             []runtime.Object
		want, home, then string
	}{
		"a new volume is where the request is":      {nil, nil, "", "", "h1 files pods:0"},
		"or where it is wanted":                     {nil, nil, "h2", "h2", "h2 files pods:0"},
		"one that is made stays":                    {made, nil, "h2", "h1", "h1 files pods:0"},
		"one that awaits its files goes to its pod": {awaits, []runtime.Object{pod}, "", "", "h2 files pods:1"},
		"or its pod is started anew":                {awaits, []runtime.Object{pod}, "h1", "h1", "h1 files pods:0"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, tt.pods...)
			if tt.volume != nil {
				s.provision("h1", tt.volume)
			}
			home, err := Transfer{API: s, Peers: s}.Import(t.Context(), strings.NewReader("files"), "shop", "data", tt.want)
			if err != nil || home != tt.home || s.state() != tt.then {
				t.Errorf("%s: %q, %v, then %s", name, home, err, s.state())
			}
		})
	}
}

func TestImportSaysWhatFailed(t *testing.T) {
	for _, tt := range []struct {
		archive           io.Reader
		claim, peer, want string
		full              bool
	}{
		{iotest.ErrReader(errors.New("bad sector")), "data", "", "bad sector", false},
		{strings.NewReader("files"), "data", "", "no space left", true},
		{strings.NewReader("files"), "data", "h33", "there is no peer h33", false},
		{strings.NewReader("files"), "other", "", "has no claim other", false},
	} {
		s := newSite(t)
		s.full = tt.full
		_, err := Transfer{API: s, Peers: s}.Import(t.Context(), tt.archive, "shop", tt.claim, tt.peer)
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%v, want %q", err, tt.want)
		}
	}
}
