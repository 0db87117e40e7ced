package survey

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestLimitProblems(t *testing.T) {
	record := func(claim, primary string, size int64) (r lifecycle.Record) {
		r.Claim, r.Size, r.History = claim, size, []lifecycle.Epoch{{Primary: primary}}
		return r
	}
	var s site
	s.Records = []lifecycle.Record{
		record("a/photos", "h1", 0), record("a/copy", "h2", 1), record("a/other-pool", "h1", 1), record("b/db", "h1", 1),
	}
	pool := inventory.Pool{Peer: "h1", Name: "default", Data: []string{"a/copy", "a/photos", "b/db"}}
	has := func(want ...string) {
		t.Helper()
		var told string
		for _, p := range s.limitProblems(pool, "the pool") {
			told += p.ID + ": " + p.What + ". " + p.Do + "\n"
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
	pool.Stalling = []string{"a/a-snapshot", "read-moving"}
	has()
	pool.Stalling = append(pool.Stalling, "a/photos", "a/photos")
	has("volumes/h1/pool/default/stalls", "files of a/photos. lift the limit of b/db, as by `rookery -n b annotate pvc db rookery.io/size-limit=none`")
	s.Records = s.Records[:3]
	has("rookery volumes kept")
	pool.Stalling, pool.Uncounted = nil, true
	has("volumes/h1/pool/default/uncounted", "size limits there do not hold")
}
