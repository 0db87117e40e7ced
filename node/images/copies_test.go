package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

func TestFits(t *testing.T) {
	for _, tt := range []struct {
		free, evictAt, size int64
		high                int
		want                bool
	}{
		{370, 150, 100, 85, true},
		{369, 150, 100, 85, false},
		{370, 200, 100, 85, false}, // pods are evicted before images are collected
		{370, 0, 100, 80, false},
		{145, 20, 1, 85, true}, // collection runs anyway, and spares it
		{145, 20, 2, 85, false},
		{220, 0, 100, 100, true},
	} {
		if got := (Policy{High: tt.high}).fits(Disk{1000, tt.free}, tt.evictAt, tt.size); got != tt.want {
			t.Errorf("%+v: %v", tt, got)
		}
	}
}

// Copies outlast collection, go before a pod would, and do not come back at once.
func TestCopiesAreSpared(t *testing.T) {
	bubble(t, func(t *testing.T, file string) {
		d := newDesk(t, file, Policy{})
		d.get("a", "b", "c")
		use := Use{"n/deployment/app", "reg.test/app:latest"}
		d.cfg.Ahead = func() map[Use]bool { return map[Use]bool{use: true, {"n/cronjob/c", "reg.test/c:1"}: false} }
		d.NoteRuns(map[Use]Run{use: {Image: "sha256:a"}}, false, nil)
		time.Sleep(time.Hour)
		if _, err := d.Reclaim(t.Context()); err != nil || d.here() != "ac" || d.room(mib) != nil {
			t.Errorf("after collection here is %s: %v", d.here(), err)
		}
		if _, err := d.ReclaimCopies(t.Context()); err != nil || d.here() != "" || !errors.Is(d.room(mib), ErrNoRoom) {
			t.Errorf("before an eviction here is %s: %v", d.here(), err)
		}
		if time.Sleep(holdCopies); d.room(mib) != nil {
			t.Error("copies are held back for ever")
		}
	})
}

func TestRuns(t *testing.T) {
	bubble(t, func(t *testing.T, file string) {
		d := newDesk(t, file, Policy{})
		use, now := Use{"n/deployment/app", "reg.test/a:1"}, time.Now()
		note := func(image string, at time.Duration, all bool, want string) {
			t.Helper()
			d.NoteRuns(map[Use]Run{use: {Image: image, At: now.Add(at), Durable: true}}, all, []Use{use})
			d.restart()
			if got, _ := d.LastRun(use); got.Image != want {
				t.Errorf("after %s the last is %s, want %s", image, got.Image, want)
			}
		}
		note("new", -time.Hour, false, "new")
		note("an older replica", -2*time.Hour, true, "new")
		note("by a slow clock", -3*time.Hour, false, "by a slow clock")
		note("by a fast clock", time.Hour, false, "by a fast clock")
		note("last", 0, true, "last")
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		note("last", time.Minute, false, "") // the same again is no write
		for i := range 2 * maxGone {
			d.NoteRuns(map[Use]Run{{fmt.Sprint(i), "x"}: {}}, false, nil)
		}
		if _, newest := d.LastRun(Use{fmt.Sprint(2*maxGone - 1), "x"}); len(d.book.Runs) != maxGone || !newest {
			t.Errorf("%d records of workloads that are gone, the newest among them: %v", len(d.book.Runs), newest)
		}
	})
}

// A loaded image comes before the one that last ran only if it was loaded afterwards.
func TestLoadedAfterARun(t *testing.T) {
	bubble(t, func(t *testing.T, file string) {
		d := newDesk(t, file, Policy{})
		use := Use{"n/deployment/app", "reg.test/app:latest"}
		load := func(id string) {
			d.machine.AddImage(runtime.Image{ID: id, Names: []string{use.Ref}})
			d.Reread(t.Context())
		}
		load("sha256:old")
		d.NoteRuns(map[Use]Run{use: {Image: "sha256:elsewhere"}}, false, nil)
		if _, here := d.Here(use, true, nil); here {
			t.Error("the older one counts")
		}
		load("sha256:new")
		if got, _ := d.Here(use, true, nil); got.ID != "sha256:new" {
			t.Errorf("here is %q", got.ID)
		}
	})
}

// A pod with an image volume has moved, and its new peer dies before anybody has asked it which image it mounted.
func TestImageVolumeOfAPeerThatIsGone(t *testing.T) {
	bubble(t, func(t *testing.T, file string) {
		d := newDesk(t, file, Policy{})
		d.get("a")
		d.cfg.Mounted = func(uid, _ string) string { return map[string]string{"here": "sha256:a"}[uid] }
		use := Use{"n/deployment/app", "reg.test/a:1"}
		for _, uid := range []string{"here", "gone", "gone too"} {
			d.NoteRuns(map[Use]Run{use: {Image: MountedBy(uid)}}, false, nil)
			if got, err := d.TakeLast(t.Context(), use, nil); err != nil || got.ID != "sha256:a" {
				t.Errorf("pod %s: %q %v", uid, got.ID, err)
			}
		}
	})
}

// blackHole is a registry that drops all packets, and no peers.
type blackHole struct{}

func (blackHole) Resolve(ctx context.Context, _ string, _ *runtime.RegistryAuth) (string, error) {
	<-ctx.Done()
	return "", runtime.ErrUnreachable
}

func (blackHole) Take(context.Context, Wanted, func(io.Reader) error) (Offer, error) {
	return Offer{}, runtime.ErrNotFound
}

func (blackHole) Turn(context.Context, string) (bool, func()) { return true, func() {} }

func TestSilentRegistry(t *testing.T) {
	bubble(t, func(t *testing.T, file string) {
		d := newDesk(t, file, Policy{})
		d.cfg.Sources = blackHole{}
		waits := func(hurry bool, want time.Duration) {
			t.Helper()
			began := time.Now()
			if _, err := d.Current(t.Context(), "reg.test/a:1", login("u", "1"), hurry); !errors.Is(err, runtime.ErrUnreachable) || time.Since(began) != want {
				t.Errorf("after %v, want %v: %v", time.Since(began), want, err)
			}
		}
		waits(true, silence)
		waits(true, shortSilence)
		waits(false, resolveTimeout)
		time.Sleep(silentFor)
		waits(true, silence)
	})
}

func (blackHole) Find(context.Context, Wanted) (Found, error) { return Found{}, runtime.ErrNotFound }

func (blackHole) HasPlatform(context.Context, string, *runtime.RegistryAuth) (bool, error) {
	return false, errors.ErrUnsupported
}
