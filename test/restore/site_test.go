package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/notes"
)

// address is all that the client knows of the site.
const address = "10.77.0.150"

// home is a site with files in dir. The hosts of both labs share that directory.
type home struct {
	labtest.Cluster
	dir string
}

// TestSiteOnNewMachines has a site without a registry lose a machine, or in the long form each in turn, and then all of
// them. One command and the joins bring it back, also if the first machine crashes meanwhile. A client that knows only
// the site's address gets the same answers throughout.
func TestSiteOnNewMachines(t *testing.T) {
	dir := t.TempDir()
	var files map[string]string
	if !t.Run("the site is saved", func(t *testing.T) {
		// This setting is the peers' own, as one in their files would be. The new machines get it from the backup.
		lost := lab.Options{Peers: 3, Env: []string{"ROOKERY_LAN_ZONE=home.arpa"}}
		h := &home{labtest.Cluster{Lab: labtest.Start(t, "lost", lost)}, dir}
		h.setUp(t)
		files = sums(t, h.Lab)
		h.answers(t, "at first")
		saved := h.sh(t, "h3", "mkdir usb; rookery backup save usb --key-file key")
		has(t, saved, "Verified: image localhost/wiki-web:latest", "the build contexts of", "The whole site can be restored")
		for _, host := range labtest.Few(1, h.holderFirst(t)...) {
			h.lose(t, host)
		}
	}) {
		return
	}
	for _, burnt := range []string{"wiki", "notes", "followed"} {
		must(t, os.RemoveAll(filepath.Join(dir, burnt)))
	}
	backups, err := filepath.Glob(filepath.Join(dir, "usb", "rookery-*"))
	if err != nil || len(backups) != 1 {
		t.Fatalf("there is %q, %v", backups, err)
	}
	h := &home{labtest.Cluster{Lab: labtest.Start(t, "new", lab.Options{Peers: 2, Blank: true})}, dir}
	restore := func(file string) []string {
		return []string{"rookery", "backup", "restore", file, "--key-file", filepath.Join(dir, "key"), "--all"}
	}
	has(t, h.Refused(t, "h1", restore(partOf(t, backups[0]))...), "damaged")
	crashWhileFilling(t, h.Lab, restore(backups[0]))
	said := h.Must(t, "h1", restore(backups[0])...)
	t.Log(said)
	has(t, said, dir+"/wiki/compose.yaml", dir+"/wiki/data (a live folder)", "alice")
	h.answers(t, "on one new machine")
	h.hasProject(t)
	has(t, h.Must(t, "h1", restore(backups[0])...), "nothing was changed")

	token := strings.TrimSpace(h.sh(t, "h1", "rookery token create --quiet"))
	must(t, h.Start(t.Context(), "h2", "--join", h.Hosts[0].IP, "--token", token))
	labtest.Shows(t, h.Lab, patience, "h1", "rookery -n shop get pods -l app=db -o wide", " h2 ")
	h.sh(t, "h1", "rookery -n shop delete pod web --ignore-not-found --force; rookery apply -f site.yaml") // it has no controller
	sameSums(t, h.Lab, files)
	h.answers(t, "on two")
	h.sh(t, "h2", "rookery compose -p wiki config --write-to copy; for f in compose.yaml token.txt; do cmp wiki/$f copy/$f; done")
	has(t, h.sh(t, "h2", "cd copy; cat .env; rookery compose ps"), "GREETING=hello", "wiki-web-1")
	t.Log(h.sh(t, "h1", "rookery status || :"))
}

func (h *home) sh(t *testing.T, host, script string) string {
	t.Helper()
	return h.Must(t, host, "sh", "-ec", "cd "+h.dir+"; "+script)
}

func (h *home) setUp(t *testing.T) {
	must(t, os.CopyFS(h.dir, os.DirFS("testdata")))
	for name, text := range map[string]string{"site.yaml": site, "key": "correct horse\n", "wiki/.env": "GREETING=hello\n"} {
		must(t, os.WriteFile(filepath.Join(h.dir, name), []byte(text), 0o600))
	}
	h.sh(t, "h1", "rookery settings set site-address="+address+" rebalance-after=2s")
	h.sh(t, "h1", "rookery apply -f site.yaml; echo 'a long password' | rookery users add alice --role view --password-file -")
	h.sh(t, "h2", "cd wiki; chmod 600 token.txt; rookery compose up -d --wait")
	h.sh(t, "h1", "rookery sync add door $PWD/followed --min-ready 1s --interval 1h")
	labtest.Eventually(t, patience, func() error { // once the zone is in force
		_, err := h.Run(t.Context(), "h1", "sh", "-ec", "cd "+h.dir+"; rookery lan-ca >lan.crt; rookery kubeconfig >kubeconfig")
		return err
	})
	if testing.Short() {
		return
	}
	archives, err := notes.Images(t.TempDir())
	must(t, err)
	for _, archive := range archives {
		h.Must(t, "h1", "rookery", "image", "load", archive)
	}
	must(t, os.Mkdir(filepath.Join(h.dir, "notes"), 0o755))
	must(t, os.WriteFile(filepath.Join(h.dir, "notes", "compose.yaml"), []byte(notes.File), 0o644))
	h.sh(t, "h3", "cd notes; rookery compose up -d --wait")
	h.sh(t, lab.Client, "curl -fsS --retry 9 --retry-all-errors "+address+":2283/cgi-bin/notes; curl -fsS "+address+":2283/cgi-bin/notes?milk")
}

// answers waits until the client gets what it always got.
func (h *home) answers(t *testing.T, when string) {
	t.Helper()
	defer labtest.NoRetry(t)
	const curl = "curl -fsS -m 5 --cacert lan.crt "
	questions := [][2]string{
		{curl + address + ":8088/cgi-bin/page", "hello\na token\na motto\na page\n"},
		{curl + "--resolve door.home.arpa:443:" + address + " https://door.home.arpa/", "from a Source\n"},
		{curl + `-H 'Content-Type: application/json' -d '{"name": "alice", "password": "a long password"}' ` +
			"--resolve console.home.arpa:6443:" + address + " https://console.home.arpa:6443/session/password", `"token"`},
		{"rookery --kubeconfig kubeconfig --request-timeout 5s -n shop exec db-0 -- ls /data", "noise"},
	}
	if !testing.Short() {
		questions = append(questions, [2]string{curl + address + ":2283/cgi-bin/notes", "milk\n1\n"})
	}
	began := time.Now()
	for _, q := range questions {
		labtest.Eventually(t, patience, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			got, err := h.Run(ctx, lab.Client, "sh", "-ec", "cd "+h.dir+"; "+q[0])
			if err != nil || !strings.Contains(got, q[1]) {
				return errors.Join(err, fmt.Errorf("%s, `%s` prints %q, want %q", when, q[0], got, q[1]))
			}
			return nil
		})
	}
	h.Resolves(t, lab.Client, "udp", address, "door.home.arpa. A", "A "+address)
	t.Logf("%s, the client had all answers after %s", when, time.Since(began).Round(time.Second))
}

// holderFirst names the peers, and first the one that holds the address.
func (h *home) holderFirst(t *testing.T) []string {
	var status adminapi.Status
	labtest.Eventually(t, patience, func() error {
		err := h.JSON(t.Context(), &status, "h1", "sh", "-c", "rookery status -o json || :")
		if err != nil || len(status.Addresses) != 1 || len(status.Addresses[0].Standby) != 2 {
			return errors.Join(err, fmt.Errorf("the site's addresses are %+v", status.Addresses))
		}
		return nil
	})
	return append([]string{status.Addresses[0].Holder}, status.Addresses[0].Standby...)
}

// lose crashes a host once all volumes have a copy. In the long form it comes back, so that the next can die.
func (h *home) lose(t *testing.T, host string) {
	since := time.Now()
	labtest.Eventually(t, patience, func() (uncopied error) {
		for _, namespace := range []string{"wiki", "shop", "notes"} {
			volumes, err := h.Volumes(t.Context(), host, namespace)
			uncopied = errors.Join(uncopied, err)
			for _, v := range slices.DeleteFunc(volumes, func(v labtest.Volume) bool { return v.Claim == "shop/cache" }) {
				uncopied = errors.Join(uncopied, v.Copied(since))
			}
		}
		return uncopied
	})
	must(t, h.Crash(t.Context(), host))
	h.answers(t, "without "+host)
	if !testing.Short() {
		must(t, h.Start(t.Context(), host))
		h.AllReady(t, patience)
	}
}

// hasProject checks that the directory of wiki is what it was, but for its build context.
func (h *home) hasProject(t *testing.T) {
	has(t, h.sh(t, "h1", "cd wiki; cat .env motto.txt data/page; stat -c %a token.txt; echo live >data/new; "+
		"rookery compose exec -T web cat /data/new"), "GREETING=hello a motto a page 600 live")
	const generation = "rookery -n wiki get deployments -o 'jsonpath={.items[*].metadata.generation}'"
	before := h.sh(t, "h1", generation)
	up := h.sh(t, "h1", "cd wiki; rookery compose up -d --wait 2>&1; ls -A")
	if after := h.sh(t, "h1", generation); after != before || strings.Contains(up, "Warning") || strings.Contains(up, ".rookery-") {
		t.Errorf("`up` has changed the generation from %s to %s, or says too much:\n%s", before, after, up)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
