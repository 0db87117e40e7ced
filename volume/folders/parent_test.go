package folders

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// `mv project project.old; mkdir project` may come at any moment of a pass.
func TestAFileStaysWithItsRenamedDirectory(t *testing.T) {
	privileged.Require(t)
	root, machine := t.TempDir(), folder.Machine(t.TempDir())
	dir := func(n int) string { return filepath.Join(root, fmt.Sprint(n)) }
	r := newRecord(machine, folder.Entry{Namespace: "ns", Claim: "conf", Path: dir(0) + "/app.conf", File: true})
	if err := errors.Join(os.Mkdir(dir(0), 0o700), os.WriteFile(r.Path, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	r.Phase, r.Written = covered, true
	w := &worker{Manager: &Manager{cfg: Config{Machine: machine}}, record: r}
	w.holdParent()
	defer func() { w.parent.Close() }()
	for n := range 100 {
		renamed := make(chan error, 1)
		go func() { renamed <- errors.Join(os.Rename(dir(n), dir(n+1)), os.Mkdir(dir(n), 0o700)) }()
		for last := false; !last; {
			last = len(renamed) > 0
			found := false
			err := errors.Join(w.follow(), w.at(func(p place) error { found = p.has(p.name); return nil }))
			if err != nil || !found {
				t.Fatalf("in rename %d, the file is looked for at %s: %v", n, r.Path, errors.Join(err, <-renamed))
			}
		}
		if err := <-renamed; err != nil || r.Path != dir(n+1)+"/app.conf" {
			t.Fatalf("after rename %d, the path is %s: %v", n, r.Path, err)
		}
	}
}
