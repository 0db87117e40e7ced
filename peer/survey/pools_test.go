package survey

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func TestLimitProblems(t *testing.T) {
	pool := inventory.Pool{Peer: "h1", Name: "default"}
	has := func(want ...string) {
		t.Helper()
		var told string
		for _, p := range limitProblems(pool, "the pool") {
			told += p.ID + " " + p.Severity + ": " + p.What + ". " + p.Do + "\n"
		}
		for _, words := range want {
			if !strings.Contains(told, words) {
				t.Errorf("%q lacks %q", told, words)
			}
		}
		if len(want) == 0 && told != "" {
			t.Error(told)
		}
	}
	has()
	pool.Uncounted = true
	has("volumes/h1/pool/default/uncounted ", "size limits there do not hold")
	pool.Stalling = []string{"a/photos", "a/mail", "a/photos"}
	has("volumes/h1/pool/default/stalls remark", "files of a/mail, a/photos: a volume can pass its limit")
}

func TestTheSuggestedSizeIsNotNearlyFull(t *testing.T) {
	for used, want := range map[int64]int64{108: 240, 120: 240, 215: 240, 217: 360, 320: 360, 350: 480} {
		if got := roomy(120<<20, used<<20) >> 20; got != want {
			t.Errorf("for %d MiB in 120: %d, want %d", used, got, want)
		}
	}
}
