package extract

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/journaltest"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestAReplicaComesBackWithItsJournal(t *testing.T) {
	const ledger = `{"version": 1, "entries": {"pvc-2": {"writable": %t}}}`
	for name, tt := range map[string]struct {
		files, writable, passed bool
		inPool                  bool
		want                    string
	}{
		"a replica":                   {want: "synced"},
		"a pool with its own journal": {inPool: true, want: "synced"},
		"a replay that was cut short": {files: true, want: "synced"},
		"a primary after its replay":  {files: true, writable: true, want: "in the files"},
		"a later snapshot":            {passed: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool(t, "plain")
			store := shelf.Shelf(filepath.Join(p.dir, "replicated/plain"))
			head, err := store.Newest("pvc-2")
			must(t, err)
			if tt.passed {
				head.ID = "2001" + head.ID[4:]
			}
			if tt.files {
				sh(t, string(store), "mkdir pvc-2/files; printf 'in the files' >pvc-2/files/row")
			}
			must(t, os.WriteFile(p.dir+"/.rookery-pool", []byte(`{"name": "big", "id": "1"}`), 0o600))
			must(t, os.WriteFile(p.dir+"/ledger.json", []byte("a user's own file"), 0o600))
			data := p.dir
			if !tt.inPool { // the default pool has the journal
				data = filepath.Join(p.disk, "volumes")
				must(t, os.MkdirAll(data+"/replicated/plain", 0o700))
				must(t, os.WriteFile(data+"/ledger.json", fmt.Appendf(nil, ledger, tt.writable), 0o600))
			}
			journaltest.Write(t, filepath.Join(data, "replicated", journal.Dir), "pvc-2", head.ID, "row", "synced")

			before, to := volumetest.Describe(t, p.disk), t.TempDir()
			if failures := extract(t.Context(), t, p.disk, to, os.Executable); failures != "" {
				t.Fatal(failures)
			}
			if have := sh(t, to, "cat shop/shop_db/row 2>/dev/null || true"); have != tt.want {
				t.Errorf("the row is %q, want %q", have, tt.want)
			}
			if !tt.writable && !strings.Contains(sh(t, to, "cat shop/shop_db/two"), "one") {
				t.Error("the snapshot's files are missing")
			}
			if volumetest.Describe(t, p.disk) != before {
				t.Error("the disk has changed")
			}
		})
	}
}
