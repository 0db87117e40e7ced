package restore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// TestVolumesInRestic saves a site's volumes with restic, by hand and by the schedule, and gets them back in each way.
func TestVolumesInRestic(t *testing.T) {
	labtest.Soak(t)
	saved, repository, dir := t.TempDir(), t.TempDir(), t.TempDir()
	manifest, password := filepath.Join(dir, "site.yaml"), filepath.Join(dir, "password")
	if err := errors.Join(os.WriteFile(manifest, []byte(site), 0o644),
		os.WriteFile(password, []byte("correct horse\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	flags := []string{"--backup-restic", repository, "--backup-restic-password-file", password}
	var before map[string]string
	var scheduled string
	if !t.Run("the site is saved", func(t *testing.T) {
		l := labtest.Start(t, "restic", lab.Options{Peers: 2, Flags: flags})
		labtest.Run(t, l, "h1", "rookery apply -f "+manifest)
		before = sums(t, l)
		save := "rookery backup save " + saved + " --restic --key-file " + password
		prints(t, l, save, 3, "Saved claim")
		const nothingNew = `, new data: (\d+|[1-4]?\d(\.\d+)?Ki)B` // but for restic's metadata
		prints(t, l, save, 2, "read: 0"+nothingNew)                // the copy of the local volume is read again
		moveAway(t, l, "shop/data-db-0")
		prints(t, l, save, 3, nothingNew) // the volume that has moved is read again

		scheduled = schedule(t, l, saved, append(flags, "--backup-key-file", password))
		prints(t, l, "rookery backup verify "+scheduled+" --key-file "+password+" --restic-password-file "+password,
			3, "Verified: claim")
		labtest.Run(t, l, "h1", "rookery delete namespace shop")
		prints(t, l, "rookery backup restore "+scheduled+" --namespace shop --yes --key-file "+password, 3, "from restic")
		sameSums(t, l, before)

		labtest.Run(t, l, "client", fmt.Sprintf("restic --no-cache -r %s -p %s restore latest --tag claim=shop/data-db-1 "+
			"--target %s", repository, password, dir))
		if sum := labtest.Run(t, l, "client", "md5sum "+dir+"/shop/data-db-1/noise"); sum[:32] != before["db-1"][:32] {
			labtest.Lost(t, "restic alone has restored %s, and it was %s", sum, before["db-1"])
		}
	}) {
		return
	}
	l := labtest.Start(t, "restic-new", lab.Options{Peers: 1, Blank: true})
	restore := "rookery backup restore " + scheduled + " --key-file " + password
	prints(t, l, restore, 1, "--volumes --key-file") // restic's password is among the restored settings
	if err := l.Form(t.Context(), nil, func(s string) { t.Log("lab:", s) }, true); err != nil {
		t.Fatal(err)
	}
	labtest.Run(t, l, "h1", "rookery -n shop delete pod web --ignore-not-found --force") // nothing would make it again
	labtest.Run(t, l, "h1", "rookery apply -f "+manifest)
	out, err := l.Run(t.Context(), "h1", strings.Fields(restore+" --volumes --restic-password-file "+manifest)...)
	if !strings.Contains(fmt.Sprint(out, err), "the password is wrong") {
		t.Errorf("with another password: %s, %v", out, err)
	}
	prints(t, l, restore+" --volumes", 3, "from restic")
	sameSums(t, l, before)
}

// prints runs a command on h1, which has to print words so many times.
func prints(t *testing.T, l *lab.Lab, line string, times int, words string) {
	t.Helper()
	out := labtest.Run(t, l, "h1", line)
	if t.Log(out); len(regexp.MustCompile(words).FindAllString(out, -1)) != times {
		t.Errorf("%s: want %q %d times", line, words, times)
	}
}

func sameSums(t *testing.T, l *lab.Lab, before map[string]string) {
	t.Helper()
	for pod, sum := range sums(t, l) {
		if sum != before[pod] {
			labtest.Lost(t, "%s had the files %s, and has %s", pod, before[pod], sum)
		}
	}
}

// moveAway moves a claim's volume to the other one of two peers.
func moveAway(t *testing.T, l *lab.Lab, claim string) {
	t.Helper()
	var volumes []struct{ Claim, Peer string }
	if err := l.JSON(t.Context(), &volumes, "h1", "rookery", "volumes", "-o", "json"); err != nil {
		t.Fatal(err)
	}
	for _, v := range volumes {
		if v.Claim == claim {
			labtest.Run(t, l, "h1", "rookery volumes move "+claim+" "+map[string]string{"h1": "h2", "h2": "h1"}[v.Peer])
			return
		}
	}
	t.Fatalf("%s is not among %v", claim, volumes)
}

// schedule restarts h1, the only voter, with scheduled backups, and returns the first one.
func schedule(t *testing.T, l *lab.Lab, to string, flags []string) (file string) {
	t.Helper()
	if err := errors.Join(l.Kill(t.Context(), "h1"),
		l.Start(t.Context(), "h1", append(flags, "--backup-to", to)...)); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, patience, func() error {
		files, err := filepath.Glob(filepath.Join(to, "rookery-*-scheduled.*"))
		if len(files) == 0 {
			return fmt.Errorf("there is no scheduled backup: %v", err)
		}
		file = files[0]
		return nil
	})
	return file
}
