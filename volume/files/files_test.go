package files

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
)

// oneVolume is a store with one volume, which is a plain directory.
type oneVolume struct {
	volume.Store
	dir string
}

func (s oneVolume) Path(string) (string, error)                 { return s.dir, nil }
func (s oneVolume) Create(context.Context, string, int64) error { return os.MkdirAll(s.dir, 0o700) }
func (s oneVolume) Remove(context.Context, string) error        { return os.RemoveAll(s.dir) }

// noReplicas stands in for the replicated volumes of a peer that has none.
type noReplicas struct{ Replicated }

func (noReplicas) Outdated(_, _ string) bool { return false }

// usedBy is an agent whose pod of that name uses every claim.
type usedBy string

func (u usedBy) User(_, _ string) string          { return string(u) }
func (usedBy) VolumeChanged(*v1.PersistentVolume) {}

// site is h1 with the local volume of claim shop/data, and an archive with the file "a".
type site struct {
	*Volumes
	t         *testing.T
	name, dir string
	archive   []byte
}

func newSite(t *testing.T, awaits bool) site {
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data", UID: "u"}}
	claim.Spec.Resources.Requests = v1.ResourceList{v1.ResourceStorage: resource.MustParse("1Gi")}
	pv, err := volume.Provision(claim, volume.Classes()[1], "h1", nil)
	if err != nil {
		t.Fatal(err)
	}
	if awaits {
		volume.Await(pv, "h1")
	}
	from, cached := t.TempDir(), cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	var packed bytes.Buffer
	err = errors.Join(cached.Add(pv), os.WriteFile(filepath.Join(from, "a"), []byte("data"), 0o600),
		archive.Write(t.Context(), &packed, from))
	if err != nil {
		t.Fatal(err)
	}
	s := site{t: t, name: pv.Name, dir: t.TempDir(), archive: packed.Bytes()}
	s.Volumes = New(Config{
		Self: "h1", Client: fake.NewClientset(pv), Cached: corelisters.NewPersistentVolumeLister(cached),
		Local: oneVolume{dir: s.dir}, Replicated: noReplicas{}, Agent: usedBy(""),
		Live: func(name, dir string) (plain.Live, error) { return plain.Live{Name: name, Dir: dir}, nil },
	})
	return s
}

// mount opens the volume for a pod, as the API has it now.
func (s site) mount() error {
	pv, err := s.cfg.Client.CoreV1().PersistentVolumes().Get(s.t.Context(), s.name, metav1.GetOptions{})
	if err == nil {
		_, err = s.Open(s.t.Context(), pv)
	}
	return err
}

// fill unpacks the archive and then reads more, and expects an error with that text and so many files.
func (s site) fill(more io.Reader, want string, files int) {
	s.t.Helper()
	err := s.Fill(s.t.Context(), s.name, io.MultiReader(bytes.NewReader(s.archive), more))
	there, _ := os.ReadDir(s.dir) // it may be gone
	if !strings.Contains(fmt.Sprint(err), want) || len(there) != files {
		s.t.Errorf("%v, and %d files; want %s, and %d", err, len(there), want, files)
	}
}

type readFunc func() error

func (f readFunc) Read([]byte) (int, error) { return 0, f() }

func TestAVolumeIsFilledWholeOrNotAtAll(t *testing.T) {
	s := newSite(t, false)
	s.cfg.Agent = usedBy("db-0")
	s.fill(http.NoBody, "pod db-0 uses the volume", 0)
	s.cfg.Agent = usedBy("")
	s.fill(iotest.ErrReader(errors.New("wrong checksum")), "wrong checksum", 0)
	s.fill(readFunc(func() error {
		for _, err := range []error{s.mount(), s.Read(t.Context(), s.name, io.Discard)} {
			if !errors.Is(err, errFilling) || !slices.Equal(s.Filling(), []string{"shop/data"}) {
				t.Errorf("while %q is filled: %v", s.Filling(), err)
			}
		}
		s.fill(http.NoBody, "another archive", 1)
		return io.EOF
	}), "<nil>", 1)
	s.fill(http.NoBody, "has files already", 1)
	if err := errors.Join(s.mount(), s.Read(t.Context(), s.name, io.Discard)); err != nil {
		t.Error(err)
	}
}

func TestALocalVolumeThatChangesWhileItIsReadFails(t *testing.T) {
	s := newSite(t, false)
	err := s.Visit(t.Context(), s.name, func(string, bool) error { return os.WriteFile(filepath.Join(s.dir, "a"), nil, 0o600) })
	if !strings.Contains(fmt.Sprint(err), "changed while they were read") {
		t.Errorf("got %v", err)
	}
}

func TestARestoredVolumeWaitsUntilItsFilesAreWhole(t *testing.T) {
	s := newSite(t, true)
	s.fill(iotest.ErrReader(errors.New("cut off")), "cut off", 0)
	if err := s.mount(); !errors.Is(err, errAwaits) {
		t.Errorf("after a failure: %v", err)
	}
	s.fill(http.NoBody, "<nil>", 1)
	if err := s.mount(); err != nil {
		t.Error(err)
	}
}

func TestFilesThatAreNotFromTheBackupStay(t *testing.T) {
	s := newSite(t, true)
	if err := os.WriteFile(filepath.Join(s.dir, "mine"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s.fill(http.NoBody, "not from the backup", 1)
}

// crash fills the volume in another place, and puts into this one what a machine has that dies in mid-archive.
func (s site) crash() {
	other := newSite(s.t, false)
	other.fill(readFunc(func() error {
		return cmp.Or(os.CopyFS(s.dir, os.DirFS(other.dir)), io.EOF)
	}), "<nil>", 1)
}

func TestNobodyGetsAnInterruptedImport(t *testing.T) {
	s := newSite(t, false)
	s.crash()
	s.cfg.Agent = usedBy("db-0") // which waits
	for range 2 {
		for _, err := range []error{s.mount(), s.Read(t.Context(), s.name, io.Discard)} {
			if !strings.Contains(fmt.Sprint(err), "run `rookery volumes import` again") {
				t.Errorf("after the crash: %v", err)
			}
		}
		s.fill(iotest.ErrReader(errors.New("cut off")), "cut off", 1)
	}
	s.fill(http.NoBody, "<nil>", 1)
	if data, err := os.ReadFile(filepath.Join(s.dir, "a")); string(data) != "data" || s.mount() != nil {
		t.Errorf("after another import: %q, %v, %v", data, err, s.mount())
	}
}

func TestAWaitingPodGetsNoEmptyVolumeFromAFailedImport(t *testing.T) {
	s, pod := newSite(t, false), &v1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "db-0"}}
	pod.Spec.Volumes = []v1.Volume{{VolumeSource: v1.VolumeSource{
		PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
	}}}
	s.fill(readFunc(func() error {
		_, err := s.cfg.Client.CoreV1().Pods("shop").Create(t.Context(), pod, metav1.CreateOptions{})
		return cmp.Or(err, errors.New("cut off"))
	}), "cut off", 1)
	if err := s.mount(); !errors.Is(err, errUnfinished) {
		t.Errorf("after the failure: %v", err)
	}
	s.cfg.Agent = usedBy("db-0")
	if s.fill(http.NoBody, "<nil>", 1); s.mount() != nil {
		t.Errorf("after another import: %v", s.mount())
	}
}

// An earlier version gives a pod the volume of an interrupted import.
func TestFilesBesideAnInterruptedImportStay(t *testing.T) {
	s := newSite(t, false)
	s.crash()
	if err := errors.Join(os.WriteFile(filepath.Join(s.dir, "mine"), nil, 0o600), s.mount()); err != nil {
		t.Fatal(err)
	}
	s.fill(http.NoBody, "has files already (mine)", 2)
}

func TestACopyThatOverlapsTheEndOfAnImportIsRefused(t *testing.T) {
	s := newSite(t, false)
	freeze := s.Guard(func(context.Context, string) (func() error, bool, error) {
		return func() error { return nil }, false, nil
	})
	during, _, err1 := freeze(t.Context(), s.name)
	s.fill(http.NoBody, "<nil>", 1)
	after, _, err2 := freeze(t.Context(), s.name)
	if err := errors.Join(err1, err2, after()); err != nil || during() == nil {
		t.Errorf("during the import: %v; after it: %v", during(), err)
	}
}

func TestAVolumeIsReadBeforeTheCacheHasIt(t *testing.T) {
	s := newSite(t, false)
	s.cfg.Cached = corelisters.NewPersistentVolumeLister(cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil))
	if err := s.Read(t.Context(), s.name, io.Discard); err != nil {
		t.Error(err)
	}
}
