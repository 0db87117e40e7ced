package fill

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/testing/deepdir"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// site is a cluster of the peer h1, with the claim app/data, whose volume is a directory.
type site struct {
	t             *testing.T
	api           *fake.Clientset
	source, files string
	broken        error // ends an import
	late          error // follows one that has succeeded
	imports       int
	down          bool
	unpacked      bool
}

func newSite(t *testing.T, await func(*v1.PersistentVolume)) *site {
	privileged.Require(t)
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "data"}}
	claim.Labels = map[string]string{alias.KindLabel: alias.Directory}
	pv, err := volume.Provision(claim, volume.Classes()[0], "h1", nil)
	if err != nil {
		t.Fatal(err)
	}
	await(pv)
	claim.Spec.VolumeName = pv.Name
	node := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}}
	node.Status.Conditions = []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}
	return &site{t: t, api: fake.NewClientset(claim, pv, node), source: filepath.Join(t.TempDir(), "data"), files: t.TempDir()}
}

func (s *site) Self(context.Context) (string, error) { return "h1", nil }

func (s *site) ReadVolume(context.Context, string) (io.ReadCloser, error) {
	return nil, errors.ErrUnsupported
}

func (s *site) FillVolume(ctx context.Context, name string, files io.Reader) error {
	if s.imports++; s.broken != nil {
		return s.broken
	}
	pv, err := s.api.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err := errors.Join(err, archive.Read(ctx, files, s.files)); err != nil {
		return err
	}
	volume.Filled(pv)
	_, err = s.api.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
	return errors.Join(err, s.late)
}

func (s *site) write(name, text string) {
	s.t.Helper()
	if err := errors.Join(os.MkdirAll(s.source, 0o700), os.WriteFile(filepath.Join(s.source, name), []byte(text), 0o600)); err != nil {
		s.t.Fatal(err)
	}
}

// up returns the findings, and the error of the fill.
func (s *site) up() ([]compose.Finding, error) {
	s.t.Helper()
	plan := &compose.Plan{Namespace: "app", Fills: []compose.Fill{{Claim: "data", Source: s.source, Path: "services.a.volumes"}}}
	f := Filler{API: s.api, Peers: s, Directory: filepath.Dir(s.source), Down: s.down, Unpacked: s.unpacked}
	claims, err := Claims(s.t.Context(), s.api, "app")
	if err := errors.Join(err, f.Prepare(s.t.Context(), plan, claims)); err != nil {
		s.t.Fatal(err)
	}
	return plan.Findings, f.Run(s.t.Context(), plan)
}

func TestADirectoryIsCopiedOnce(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	s.write("a", "first")
	s.broken = errors.New("the peer is gone")
	if _, err := s.up(); !errors.Is(err, s.broken) {
		t.Fatalf("an interrupted copy gives %v", err)
	}
	s.broken, s.late = nil, errors.New("another `up` was faster")
	for range 2 {
		if findings, err := s.up(); err != nil || len(findings) > 0 {
			t.Fatal(findings, err)
		}
	}
	s.write("a", "changed")
	findings, err := s.up()
	if err != nil || len(findings) != 1 || findings[0].Severity != compose.Warning || !strings.Contains(findings[0].Message, "has changed") {
		t.Errorf("a changed directory gives %v, %v", findings, err)
	}
	if err := os.RemoveAll(s.source); err != nil {
		t.Fatal(err)
	}
	if findings, err := s.up(); err != nil || len(findings) > 0 {
		t.Errorf("a removed directory gives %v, %v", findings, err)
	}
	s.down = true
	if findings, err := s.up(); err != nil || len(findings) != 1 || !strings.Contains(findings[0].Message, "To begin empty") {
		t.Errorf("after down, a removed directory gives %v, %v", findings, err)
	}
	if text, err := os.ReadFile(s.files + "/a"); string(text) != "first" || s.imports != 2 {
		t.Errorf("after %d imports the volume has %q, %v", s.imports, text, err)
	}
}

func TestUnpackedFilesChangeOnlyByTheirContents(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	s.unpacked = true
	for i, text := range []string{"first", "first", "other"} {
		s.write("a", text)
		if err := os.Chown(s.source+"/a", i, i); err != nil {
			t.Fatal(err)
		}
		if findings, err := s.up(); err != nil || (len(findings) > 0) != (text == "other") {
			t.Errorf("%s gives %v, %v", text, findings, err)
		}
	}
}

func TestAVolumeThatAwaitsABackupIsNotFilled(t *testing.T) {
	s := newSite(t, func(pv *v1.PersistentVolume) { volume.Await(pv, "h1") })
	s.write("a", "older than the backup")
	if _, err := s.up(); err != nil || s.imports > 0 {
		t.Errorf("%d imports, %v", s.imports, err)
	}
}

func TestAMissingDirectoryIsEmptyAndStaysMissing(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	if findings, err := s.up(); err != nil || len(findings) > 0 {
		t.Fatal(findings, err)
	}
	if info, err := os.Stat(s.files); err != nil || info.Mode().Perm() != 0o755 || s.imports != 1 {
		t.Errorf("after %d imports the volume is %v, %v", s.imports, info, err)
	}
	if _, err := os.Lstat(s.source); err == nil {
		t.Error("the directory was created")
	}
}

func TestALinkToNowhereIsRefused(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	if err := os.Symlink(filepath.Join(t.TempDir(), "unmounted"), s.source); err != nil {
		t.Fatal(err)
	}
	if findings, err := s.up(); err == nil || len(findings) != 1 || findings[0].Severity != compose.Refusal || s.imports > 0 {
		t.Errorf("got %v, %v after %d imports", findings, err, s.imports)
	}
}

func TestACoverIsRefused(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	s.write(folder.Notice, "")
	if findings, _ := s.up(); len(findings) != 1 || findings[0].Severity != compose.Refusal {
		t.Errorf("got %v", findings)
	}
}

func TestAFileIsTheOnlyOneOfItsVolume(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	s.write("app.db", "rows")
	s.source += "/app.db"
	if findings, err := s.up(); err != nil || len(findings) > 0 {
		t.Fatal(findings, err)
	}
	if text, err := os.ReadFile(filepath.Join(s.files, compose.ClaimedFile)); string(text) != "rows" {
		t.Errorf("the volume has %q, %v", text, err)
	}
}

func TestChoose(t *testing.T) {
	node := func(name string, ready v1.ConditionStatus, cordoned bool) v1.Node {
		return v1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{v1.LabelHostname: name}},
			Spec:       v1.NodeSpec{Unschedulable: cordoned},
			Status:     v1.NodeStatus{Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: ready}}},
		}
	}
	nodes := []v1.Node{node("away", "Unknown", false), node("cordoned", "True", true), node("a", "True", false), node("b", "True", false)}
	pinned := []*v1.Pod{{Spec: v1.PodSpec{NodeSelector: map[string]string{v1.LabelHostname: "b"}}}}
	for _, c := range []struct {
		pods       []*v1.Pod
		self, want string
	}{{nil, "b", "b"}, {nil, "away", "a"}, {nil, "cordoned", "a"}, {pinned, "a", "b"}} {
		if got, err := choose(nodes, c.pods, c.self); got != c.want {
			t.Errorf("asked on %s with %d pins: got %q, %v, want %s", c.self, len(c.pods), got, err, c.want)
		}
	}
}

func TestAClaimIsFilledWhereItsPodsHaveTheirOtherVolumes(t *testing.T) {
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "old"}}
	pv, err := volume.Provision(claim, volume.Classes()[0], "h2", nil)
	if err != nil {
		t.Fatal(err)
	}
	pv.Status.Phase = v1.VolumeBound
	ready := v1.NodeStatus{Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}}
	f := Filler{Peers: &site{}, API: fake.NewClientset(pv, &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}, Status: ready},
		&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h2"}, Status: ready})}
	for other, want := range map[string]string{"old": "h2", "new": "h1"} {
		user, plan := &appsv1.Deployment{}, &compose.Plan{Namespace: "app"}
		for _, name := range []string{"data", other} {
			source := v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
			user.Spec.Template.Spec.Volumes = append(user.Spec.Template.Spec.Volumes, v1.Volume{VolumeSource: source})
		}
		plan.Objects = append(plan.Objects, user)
		if got, err := f.peerFor(t.Context(), plan, "data"); got != want {
			t.Errorf("beside the claim %s: got %q, %v, want %s", other, got, err, want)
		}
	}
}

func TestARenamedProjectIsToldWhereItsDataIs(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	old := filepath.Dir(s.source)
	if identify(old) == "" {
		t.Skip("this file system has no birth times")
	}
	_, err := s.up()
	if err := errors.Join(err, os.Rename(old, old+"-renamed")); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]int{old + "-renamed": 1, t.TempDir(): 0} {
		plan := &compose.Plan{Namespace: "other", Fills: []compose.Fill{{Claim: "data", Source: dir + "/data"}}}
		err := Filler{API: s.api, Peers: s, Directory: dir}.Prepare(t.Context(), plan, nil)
		if err != nil || len(plan.Findings) != want || want > 0 && !strings.Contains(plan.Findings[0].Message, "app/data") {
			t.Errorf("%s: %v, %v", dir, plan.Findings, err)
		}
	}
}

func TestAClaimThatBeginsWithASnapshotIsNotFilled(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	s.write("a", "older than the snapshot")
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "data"}}
	claim.Annotations = map[string]string{volume.ImportAnnotation: volume.ImportFirst}
	claim.Spec.DataSourceRef = &v1.TypedObjectReference{Kind: "VolumeSnapshot", Name: "s"}
	s.api = fake.NewClientset(claim)
	if findings, err := s.up(); err != nil || len(findings) > 0 || s.imports > 0 {
		t.Errorf("got %v, %v after %d imports", findings, err, s.imports)
	}
}

func TestANewOwnerIsAChange(t *testing.T) {
	for name, prepare := range map[string]func(*site){"missing": func(*site) {}, "filled": func(s *site) { s.write("a", "") }} {
		s := newSite(t, volume.AwaitImport)
		prepare(s)
		_, err := s.up()
		if err := errors.Join(err, os.MkdirAll(s.source, 0o755), os.Chown(s.source, 472, 0)); err != nil {
			t.Fatal(err)
		}
		if findings, err := s.up(); err != nil || len(findings) != 1 || !strings.Contains(findings[0].Message, "has changed") {
			t.Errorf("%s at first: %v, %v", name, findings, err)
		}
	}
}

func TestWhatDoesNotFitIsRefusedBeforeTheCopy(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	random := make([]byte, 1<<20) // which no file system compresses
	rand.Read(random)
	s.write("a", string(random))
	s.write("holes", "")
	if err := errors.Join(os.Link(s.source+"/a", s.source+"/b"), os.Truncate(s.source+"/holes", 1<<30)); err != nil {
		t.Fatal(err)
	}
	for room, refused := range map[int64]int{60 << 20: 0, 58 << 20: 2} {
		plan := &compose.Plan{Namespace: "app", Fills: slices.Repeat([]compose.Fill{{Claim: "data", Source: s.source}}, 60)}
		f := Filler{API: s.api, Peers: s, Room: func(context.Context, string) (map[string]int64, error) {
			return map[string]int64{volume.KindReplicated: room}, nil
		}}
		if err := f.Prepare(t.Context(), plan, nil); err != nil || len(plan.Findings) != refused {
			t.Errorf("with room for %d bytes: %v, %v", room, plan.Findings, err)
		}
	}
}

func TestLongPathsAreCopied(t *testing.T) {
	s := newSite(t, volume.AwaitImport)
	s.write("a", "")
	if err := os.WriteFile(deepdir.Make(t, s.source)+"/file", []byte("data"), 0o600); err != nil {
		t.Fatal(err)
	}
	if findings, err := s.up(); err != nil || len(findings) > 0 {
		t.Fatal(findings, err)
	}
	if text, err := os.ReadFile(deepdir.Make(t, s.files) + "/file"); string(text) != "data" {
		t.Errorf("the volume has %q, %v", text, err)
	}
}
