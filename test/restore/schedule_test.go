package restore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// TestTheSitesSchedule sets backups up by command, onto the disk of a peer that does not lead, and restores the site
// with nothing but the passphrase.
func TestTheSitesSchedule(t *testing.T) {
	labtest.Soak(t)
	disk, repository, dir := t.TempDir(), t.TempDir(), t.TempDir()
	manifest, key := filepath.Join(dir, "site.yaml"), filepath.Join(dir, "backup.key")
	if err := os.WriteFile(manifest, []byte(site), 0o644); err != nil {
		t.Fatal(err)
	}
	var before map[string]string
	if !t.Run("the site is saved", func(t *testing.T) {
		l := labtest.Start(t, "schedule", lab.Options{Peers: 2})
		labtest.Run(t, l, "h1", "rookery apply -f "+manifest)
		before = sums(t, l)
		labtest.Shows(t, l, patience, "h2", "rookery status", "scheduled backup saves the data of")
		prints(t, l, "rookery backup schedule h2:"+disk, 1, `Newest .* ago`)
		prints(t, l, "rookery status", 0, "scheduled backup")
		prints(t, l, "rookery volumes restore shop/data-db-0 --at now --as old", 1, "from backup/")
		labtest.Run(t, l, "h1", "rookery -n shop delete pvc old")
		labtest.Run(t, l, "h1", "rookery rotate secrets")
		prints(t, l, "rookery backup schedule --restic "+repository, 1, "saved by restic")
		prints(t, l, "rookery backup list", 2, "-scheduled")
		if err := os.WriteFile(key, []byte(labtest.Run(t, l, "h2", "rookery backup schedule --show-key")), 0o600); err != nil {
			t.Fatal(err)
		}
	}) {
		return
	}
	files, _ := filepath.Glob(disk + "/rookery-*")
	l := labtest.Start(t, "schedule-new", lab.Options{Peers: 1, Blank: true})
	restore := "rookery backup restore " + files[1] + " --key-file " + key
	labtest.Run(t, l, "h1", restore)
	if err := l.Form(t.Context(), nil, func(s string) { t.Log("lab:", s) }, true); err != nil {
		t.Fatal(err)
	}
	labtest.Run(t, l, "h1", "rookery -n shop delete pod web --ignore-not-found --force") // nothing would make it again
	labtest.Run(t, l, "h1", "rookery apply -f "+manifest)
	prints(t, l, restore+" --volumes", 3, "from restic")
	sameSums(t, l, before)
	labtest.Shows(t, l, patience, "h1", "rookery status", "on h2: ", "rookery backup schedule DESTINATION")
	prints(t, l, "rookery backup schedule h1:"+disk, 1, `Newest .* ago`)
}
