package release

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// project appends its version to a file in a named volume, and to one in a folder.
const project = `name: %s
services:
  app:
    image: localhost/busybox:1
    command: [sh, -c, 'echo %d | tee -a /named/log /folder/log; sync /named/log /folder/log; exec sleep 1d']
    stop_grace_period: 1s
    volumes: ['named:/named', './folder:/folder']
volumes: {named: {}}
`

// applications are two Compose projects: "typed" comes from `compose up`, and "followed" from a Source.
// Each update leaves a checkpoint and a backup.
type applications struct {
	c       *labtest.Cluster
	dir     string
	version int
}

// deploy starts them and updates them once, all by the earlier program.
func deploy(t *testing.T, c *labtest.Cluster) *applications {
	t.Helper()
	a := &applications{c: c, dir: t.TempDir()}
	a.sh(t, "h1", "mkdir -p typed/folder followed; echo a passphrase for the backups >key")
	a.update(t, "h1")
	a.update(t, "h1")
	return a
}

func (a *applications) sh(t *testing.T, host, line string) {
	t.Helper()
	t.Logf("%s# %s\n%s", host, line, a.c.Must(t, host, "sh", "-ec", "exec 2>&1; cd "+a.dir+"; "+line))
}

// update brings both to their next version and saves a backup, by the commands of that peer's program.
func (a *applications) update(t *testing.T, host string) {
	t.Helper()
	a.version++
	t.Logf("version %d, while %s leads", a.version, a.c.Leader(t))
	for _, name := range []string{"typed", "followed"} {
		file := filepath.Join(a.dir, name, "compose.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, project, name, a.version), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	a.sh(t, host, "cd typed; rookery compose up -d --wait")
	if a.version == 1 {
		a.sh(t, host, "rookery sync add followed $PWD/followed --min-ready 1s --interval 1h")
	} else {
		a.sh(t, host, "rookery sync now followed")
	}
	a.has(t, "typed", a.version)
	a.has(t, "followed", a.version)
	a.sh(t, host, fmt.Sprintf("mkdir backup%d; rookery backup save backup%[1]d --volumes --key-file key", a.version))
}

// has wants a project's files to have the versions from the first to this one, and no other.
func (a *applications) has(t *testing.T, name string, version int) {
	t.Helper()
	defer labtest.NoRetry(t)
	labtest.Eventually(t, patience, func() error {
		out, err := a.c.Run(t.Context(), "h1", "rookery", "-n", name, "exec", "deployment/app", "--",
			"sh", "-c", "uniq /named/log; uniq /folder/log")
		if err == nil && strings.ReplaceAll(out, "\n", "") != strings.Repeat("123456789"[:version], 2) {
			err = fmt.Errorf("the files of %s have %q at version %d", name, out, version)
		}
		return err
	})
}

// restore has today's program use the checkpoints and backups from before and during the upgrade.
func (a *applications) restore(t *testing.T) {
	t.Helper()
	a.sh(t, "h1", "rookery sync undo followed --with-data --yes")
	a.has(t, "followed", a.version-1)
	a.sh(t, "h1", "rookery -n typed rollout undo deployment/app --with-data --to-revision 1 --yes")
	a.has(t, "typed", 1)
	for version := 2; version <= a.version; version++ {
		a.sh(t, "h1", "rookery delete namespace typed")
		a.sh(t, "h1", fmt.Sprintf("rookery backup restore backup%d/*.age --key-file key -n typed --yes", version))
		a.has(t, "typed", version)
	}
	a.sh(t, "h1", "rookery sync now followed --retry")
	a.has(t, "followed", a.version)
	a.update(t, "h1")
	// A live folder was released with its namespace, and differs from the restored volume. Status asks for this.
	a.sh(t, "h1", "rm -rf typed/folder.rookery-kept-*")
	kept, err := a.c.Kept(t.Context(), "h1", "typed") // status reports the data of the deleted claims
	if err != nil {
		t.Fatal(err)
	}
	ids := map[string]bool{} // the claims of a group share one
	for _, k := range kept {
		ids[k.ID] = true
	}
	for id := range ids {
		a.sh(t, "h1", "rookery volumes discard --yes "+id)
	}
}
