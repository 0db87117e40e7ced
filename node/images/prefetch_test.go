package images

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestPrefetchedImagesAreKeptForTheirRevision(t *testing.T) {
	bubble(t, func(t *testing.T, file string) {
		d := newDesk(t, file, Policy{})
		left := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			if _, err := d.Reclaim(t.Context()); err != nil || d.here() != want {
				t.Fatalf("%q is left, want %q: %v", d.here(), want, err)
			}
		}
		d.get("a", "b", "c", "d")
		d.Keep("sha256:a", "shop", "1")
		d.Keep("sha256:b", "shop", "1")
		d.Keep("sha256:c", "blog", "1")
		d.restart()
		left(7*24*time.Hour, "abc")
		d.Keep("sha256:b", "shop", "2")
		left(time.Hour, "bc")
		left(keepFor-2*time.Hour, "b")
		if _, err := d.ReclaimCopies(t.Context()); err != nil || d.here() != "" {
			t.Errorf("%q is left before an eviction: %v", d.here(), err)
		}
	})
}

func TestPrefetchKeepsPrivateImagesReserved(t *testing.T) {
	bubble(t, func(t *testing.T, file string) {
		d := newDesk(t, file, Policy{})
		d.fail = func(ref, user string) error {
			if ref == "reg.test/b:1" && user != "u" {
				return errors.New("unauthorized")
			}
			return nil
		}
		for _, ref := range []string{"reg.test/a:1", "reg.test/b:1", "reg.test/a:1", "reg.test/b:1"} {
			if err := d.Prefetch(t.Context(), ref, login("u", "")); err != nil {
				t.Fatal(err)
			}
		}
		if len(d.pulls) != 3 {
			t.Errorf("pulled %q, want each once, and one try without the login", d.pulls)
		}
		if !d.Allowed("reg.test/a:1", "sha256:a", nil) || !d.Allowed("reg.test/b:1", "sha256:b", login("u", "pod's")) {
			t.Error("pods may not use what was fetched for them")
		}
		if d.Allowed("reg.test/b:1", "sha256:b", nil) || d.Allowed("reg.test/b:1", "sha256:b", login("other", "2")) {
			t.Error("a private image is everybody's")
		}
	})
}

func TestAPrefetchOutlastsTheRunThatAskedForIt(t *testing.T) {
	bubble(t, func(t *testing.T, file string) {
		d := newDesk(t, file, Policy{})
		d.slow = 25 * time.Minute
		run, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cut := d.Prefetch(run, "reg.test/a:1", nil)
		time.Sleep(10 * time.Minute)
		if err := d.Prefetch(t.Context(), "reg.test/a:1", nil); cut == nil || err != nil || len(d.pulls) != 1 {
			t.Errorf("%v, then %v, by the pulls %q", cut, err, d.pulls)
		}
	})
}
