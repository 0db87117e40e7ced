package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// The audit finds each kind of damage, also those that no run of the walk shows.
func TestAudit(t *testing.T) {
	const (
		journal = "start a 1.0 h1\nack a 2.0 1\nack a 3.0 2\nack a 4.5 3\nstart b 20.0 h2\n"
		all     = "1 a\n2 a\n3 a\n"
	)
	for name, c := range map[string]struct{ more, log, data, want string }{
		"whole":         {"", all, all, "[] []"},
		"under way":     {"", all + "4 a\n", all, "[] []"},
		"rolled back":   {"", "1 a\n", "1 a\n", "2 acknowledged records of 1.5 s"},
		"empty":         {"", "", "", "3 acknowledged records of 2.5 s"},
		"data ahead":    {"", all, all + "4 a\n", "two moments"},
		"data behind":   {"", all, "1 a\n", "two moments"},
		"two histories": {"", all, "1 a\n2 a\n3 c\n", "two histories"},
		"a gap":         {"", "1 a\n3 a\n", "1 a\n3 a\n", "damaged log"},
		"two writers":   {"ack a 21.0 4\n", all, all, "two writers"},
		"excused":       {"excuse - 20.5 true\nfail b 21.0 data\n", all, all, "[] []"},
		"not any more":  {"excuse - 20.5 true\nexcuse - 20.6 false\nfail b 21.0 data\n", all, all, "could not write"},
		"refused":       {"fail b 21.0 data\n", all, all, "could not write"},
	} {
		l := ledger.Ledger{Dir: t.TempDir()}
		files := map[string]string{"journal": journal + c.more, "a.log": "", "a.data": "", "b.log": c.log, "b.data": c.data}
		for file, text := range files {
			if err := os.WriteFile(filepath.Join(l.Dir, file), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		j, err := l.Read()
		if err != nil {
			t.Fatal(err)
		}
		losses, faults, err := j.Audit()
		if got := fmt.Sprint(losses, faults); err != nil || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s (%v), want %s", name, got, err, c.want)
		}
	}
}
