package folders

import (
	"encoding/base64"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/objects/folder"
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
