package folders

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// A folder whose data is out of reach is not taken apart, so that a later attempt can succeed.
func TestOfflineKeepsAFolderWithoutData(t *testing.T) {
	w := newWorld(t, 0)
	w.write(w.record.Path)
	w.must(at(w.record, place.cover), w.record.enter(covered))
	for _, unreachable := range []error{nil, errFault} {
		err := Offline{
			Machine: w.machine, Out: io.Discard, Program: os.Executable,
			Local: func(context.Context, string) (string, time.Time, error) { return "", time.Time{}, unreachable },
		}.one(t.Context(), w.record)
		if err == nil || w.record.Phase != covered || !hasCover(w.record) {
			t.Errorf("with %v: the error is %v, and the phase %q", unreachable, err, w.record.Phase)
		}
	}
}

func TestOfflineFiles(t *testing.T) {
	privileged.Require(t)
	w := newWorld(t, 0)
	r, theirs := w.record, filepath.Join(w.volume, compose.ClaimedFile)
	r.Path, r.File = w.home+"/app.conf", true
	w.must(os.WriteFile(r.Path, []byte("first"), 0o644), os.WriteFile(theirs, []byte("first"), 0o644), r.enter(covered))
	releases := func(want string) {
		t.Helper()
		w.must(Offline{
			Machine: w.machine, Out: io.Discard, Program: os.Executable,
			Local: func(context.Context, string) (string, time.Time, error) { return w.volume, time.Time{}, nil },
		}.Release(t.Context()))
		if got, err := os.ReadFile(r.Path); string(got) != want {
			t.Errorf("it has %q, %v, want %q", got, err, want)
		}
	}
	releases("first")
	w.must(os.WriteFile(theirs, []byte("the service's"), 0o644))
	releases("the service's")
	w.must(os.WriteFile(theirs, []byte("an old copy"), 0o644), os.Chtimes(theirs, time.Time{}, time.Unix(1, 0)))
	releases("the service's")
}
