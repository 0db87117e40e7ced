package restore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// TestDamageIsFound changes a byte of the only backup, which is on the disk of another peer than the leader, and which
// no peer can decrypt. The leader that finds it is another process than the one that wrote it.
func TestDamageIsFound(t *testing.T) {
	labtest.Soak(t)
	disk, repository, dir := t.TempDir(), t.TempDir(), t.TempDir()
	//lint:ignore SA1019 users have such keys
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(dir, "public.key")
	if err := os.WriteFile(key, []byte(id.Recipient().String()), 0o600); err != nil {
		t.Fatal(err)
	}
	l := labtest.Start(t, "readback", lab.Options{Peers: 2})
	labtest.Run(t, l, "h1", "rookery backup schedule h2:"+disk+" --key-file "+key+" --restic "+repository+
		" --restic-password-file "+key)
	labtest.Shows(t, l, patience, "h1", "rookery status", "the backups are not safe", "on the disk of the data directory")
	labtest.Shows(t, l, patience, "h1", "cat "+l.HostDir("h1")+"/rookery.log", "restic data read back")

	files, _ := filepath.Glob(disk + "/rookery-*")
	data, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2]++
	if err := errors.Join(l.Kill(t.Context(), "h1"), os.WriteFile(files[0], data, 0o600), l.Start(t.Context(), "h1")); err != nil {
		t.Fatal(err)
	}
	labtest.Shows(t, l, patience, "h2", "rookery status", "is damaged (its checksum has changed)")
	labtest.Eventually(t, patience, func() error {
		if now, err := filepath.Glob(disk + "/rookery-*"); len(now) != 2 {
			return fmt.Errorf("there is no new backup: %q, %v", now, err)
		}
		return nil
	})
	prints(t, l, "rookery backup list", 1, "DAMAGED")
	prints(t, l, "rookery backup list "+disk, 1, "DAMAGED")
	prints(t, l, "rookery status", 1, "Problem +the backup .* is damaged")

	labtest.Run(t, l, "h1", "rm "+files[0])
	labtest.Run(t, l, "h1", "rookery backup schedule --now")
	labtest.Eventually(t, patience, func() error {
		out, err := l.Run(t.Context(), "h1", "rookery", "status")
		if strings.Contains(out, "is damaged") {
			return errors.New(out)
		}
		return err
	})
}
