package folders

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// The unit's input alone seals a folder, also on a disk that is mounted late.
func TestBootSeals(t *testing.T) {
	w, units := newWorld(t, 0), t.TempDir()
	w.calm = true
	w.must(w.do(w.attach), writeBootUnit(w.machine, units))
	text, err := os.ReadFile(filepath.Join(units, "sysinit.target.wants", filepath.Base(w.machine.RunDir())+".service"))
	_, list, _ := strings.Cut(string(text), "StandardInputData=")
	w.must(err, os.Rename(w.home, w.home+".disk"), os.Mkdir(w.home, 0o755))
	t.Cleanup(func() { w.must(detach(w.home, 0), detach(w.home+".disk/data", 0)) })
	mountDisk := func() error { return unix.Mount(w.home+".disk", w.home, "", unix.MS_BIND, "") }
	w.must(folder.SealAtBoot(base64.NewDecoder(base64.StdEncoding, strings.NewReader(list)), mountDisk, slog.Default()), Seal(w.machine))
	if names, err := os.ReadDir(w.record.Path); !errors.Is(err, unix.ENOTCONN) {
		t.Errorf("the folder has %v, %v", names, err)
	}

	w.must(mount{record: w.record}.unbind(), w.do(w.release), writeBootUnit(w.machine, units))
	if left := append(w.names(w.record.Path), w.names(units+"/sysinit.target.wants")...); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

// The keeper of directories is of a version that cannot seal.
func TestAKeeperIsToldOfAWrittenFileUntilItsRelease(t *testing.T) {
	privileged.Require(t)
	w, told := newWorld(t, 0), make(chan string, 8)
	w.must(os.MkdirAll(w.machine.RunDir(), 0o700))
	t.Cleanup(func() { w.must(os.RemoveAll(w.machine.RunDir())) })
	running := func(role role, refusal string) *keeper {
		k := &keeper{machine: w.machine, role: role}
		listener, err := net.Listen("unix", k.socket())
		w.must(err)
		t.Cleanup(func() { listener.Close() })
		go func() {
			conn, err := listener.Accept()
			for job := new(mountwire.Job); err == nil && json.NewDecoder(conn).Decode(job) == nil; {
				told <- string(role) + ":" + job.Seal.Path
				err = json.NewEncoder(conn).Encode(refusal)
			}
		}()
		return k
	}
	r := w.record
	r.Path, r.File, r.Written, r.Phase = w.home+"/state", true, true, covered
	worker := &worker{record: r, Manager: &Manager{
		cfg:         Config{Machine: w.machine, Informers: informers.NewSharedInformerFactory(nil, 0).Core().V1()},
		claims:      cache.NewSharedIndexInformer(nil, &v1.PersistentVolumeClaim{}, 0, nil),
		directories: running(forDirectories, "no"), files: running(forFiles, "no"), seals: running(forSeals, ""),
	}, sealedAtBoot: &r.Path}
	w.must(worker.update(t.Context()), worker.releaseFile(t.Context(), nil))
	if len(told) != 3 {
		t.Fatalf("the keepers have got %d jobs", len(told))
	}
	for _, want := range []string{"keeper:" + r.Path, "seals:" + r.Path, "seals:"} {
		if got := <-told; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
