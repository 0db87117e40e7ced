package fence

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestQuiet(t *testing.T) {
	for _, tt := range []struct {
		why   string
		terms []uint64 // noted a second apart, from a second after the start; the question comes a second after the last
		want  time.Duration
	}{
		{"the process before may have had contact", nil, 1},
		{"only the new leader was heard", []uint64{5, 5}, 3},
		{"the new leader was not heard yet", []uint64{4, 4}, 1},
		{"one after the other", []uint64{3, 4, 5, 5}, 3},
		{"the old leader is heard once more", []uint64{4, 5, 4, 5}, 2},
		{"the leader that asks is outdated", []uint64{4, 5, 6}, 2},
	} {
		now := time.Unix(0, 0)
		c := NewContacts(func() time.Time { return now })
		for _, term := range tt.terms {
			now = now.Add(time.Second)
			c.Note(term)
		}
		now = now.Add(time.Second)
		if got := c.Quiet(5); got != tt.want*time.Second {
			t.Errorf("%s: quiet for %s, want %d s", tt.why, got, tt.want)
		}
	}
}

func TestInquire(t *testing.T) {
	const silent = -1
	for _, tt := range []struct {
		why    string
		quiet  map[string]time.Duration // in seconds
		gained time.Duration
	}{
		{"the latest contact of the majority counts", map[string]time.Duration{"a": 4, "b": 2, "c": silent}, 2},
		{"one had contact until now", map[string]time.Duration{"a": 60, "b": 0, "c": silent}, 0},
		{"a minority proves nothing", map[string]time.Duration{"a": 4, "b": silent, "c": silent}, 0},
		{"nor does a half", map[string]time.Duration{"a": 4, "b": silent}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := NewGrants(func(context.Context) error { return nil }, time.Now)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			g.Inquire(ctx, slices.Collect(maps.Keys(tt.quiet)), func(_ context.Context, voter string) (time.Duration, error) {
				if tt.quiet[voter] == silent {
					return 0, errors.New("no answer")
				}
				return tt.quiet[voter] * time.Second, nil
			})
			if _, in := g.Take("c"); time.Since(began)+in != Wait-tt.gained*time.Second {
				t.Errorf("%s: free %s after the start of the term", tt.why, time.Since(began)+in)
			}
			if err := g.Renew(t.Context(), "c"); err != nil {
				t.Fatal(err)
			}
			if _, in := g.Take("c"); in != Wait {
				t.Errorf("%s: free %s after a renewal", tt.why, in)
			}
		})
	}
}
