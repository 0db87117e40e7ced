package copies

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
	layout "github.com/rundigitalplatform/rookery/volume/store/shelf"
)

func TestAPartThatNobodyWantsGoes(t *testing.T) {
	s := newSite(t, "plain-a", "plain-b")
	s.begin("plain-a", "plain-b", "one")
	s.copied("plain-b")
	b := s.peer("plain-b")
	part := func(name string) string {
		path := filepath.Join(s.dirs["plain-b"], "plain", name, layout.PartName(volume.Part{Snapshot: "1", Bytes: 1}))
		s.must(os.MkdirAll(filepath.Join(path, "file"), 0o700))
		return path
	}
	wanted, gone := part("data"), part("deleted")
	b.PoolsChanged()
	s.eventually("that of a deleted volume is gone", func() bool {
		_, err := os.Stat(filepath.Dir(gone))
		return errors.Is(err, os.ErrNotExist)
	})
	if _, err := os.Stat(wanted); err != nil {
		t.Error(err)
	}
}
