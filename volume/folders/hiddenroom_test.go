package folders

import (
	"os"
	"testing"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

func TestHiddenFilesAreDeletedUnlessTheyWereWrittenTo(t *testing.T) {
	privileged.Require(t)
	s := &site{T: t, program: t.TempDir() + "/mount"}
	s.sh(".", `go build -o "$0" ../../cmd/mount`, s.program)
	run := program(s.offline().Program)
	for edit, left := range map[string]int64{"true": 0, "echo new >note": weightUnit} {
		top := t.TempDir()
		s.sh(top, `mkdir -p data/a; head -c 17M /dev/urandom >data/a/film`)
		r := newRecord(folder.Machine(top), folder.Entry{Namespace: "app", Claim: "data", Path: top + "/data"})
		s.must(at(r, place.cover), r.enter(covered))
		s.must(at(r, func(p place) error {
			d := directory{place: p, trees: run}
			s.must(d.files(func(files *os.File) (err error) { r.Files, err = run.fingerprint(t.Context(), files); return err }))
			if s.must(d.weigh()); r.hiddenBytes() != weightUnit {
				t.Errorf("they take %d bytes", r.hiddenBytes())
			}
			s.sh(r.Path+"/"+d.hidden(), edit)
			if s.must(d.deleteHidden(t.Context(), run), d.weigh()); r.hiddenBytes() != left {
				t.Errorf("after %q, %d bytes are left", edit, r.hiddenBytes())
			}
			return d.keepEdits(t.Context())
		}))
		if kept := r.kept(); len(kept) > 0 != (left > 0) {
			t.Errorf("after %q, a release keeps %v", edit, kept)
		}
	}
}
