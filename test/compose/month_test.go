package compose

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// startDocker starts the host's own dockerd with its files in $0.
const startDocker = `mkdir -p /etc/docker; echo "{\"data-root\": \"$0/docker\"}" >/etc/docker/daemon.json
systemctl start docker`

// TestMonth runs testdata/month/habits.sh under Docker and under Rookery. The hosts boot a system, so each has its own /srv.
func TestMonth(t *testing.T) {
	labtest.Soak(t)
	if cluster.System != "docker" {
		t.Skip("make month runs this, on hosts that have Docker")
	}
	const importRoot = `; docker import --change 'ENV PATH=/usr/sbin:/usr/bin' "$1" localhost/month:1`
	cluster.Must(t, "h1", "sh", "-ec", startDocker+importRoot, cluster.HostDir("h1"), filepath.Join(cluster.Bin, "month.tar"))
	cluster.Must(t, "h1", "sh", "-c", "docker save localhost/month:1 | rookery image load -")
	t.Run("docker", func(t *testing.T) { month(t, "docker compose").practise(func(routine) {}) })
	t.Run("here", func(t *testing.T) { month(t, "rookery compose").practise(keepOn("h1")) })
	t.Run("elsewhere", func(t *testing.T) { month(t, "rookery compose").practise(keepOn("h2")) })
	t.Run("faults", func(t *testing.T) { month(t, "rookery compose").practise(faults(t)) })
}

// month reads the script, and copies its project to h1.
func month(t *testing.T, compose string) routine {
	script, err := os.ReadFile("testdata/month/habits.sh")
	if err != nil {
		t.Fatal(err)
	}
	steps := strings.Split(string(script), "\n##")
	r := routine{project: newProject(t, "month-"+filepath.Base(t.Name()), nil), compose: compose, prelude: steps[0]}
	for _, step := range steps[1:] {
		do, want, _ := strings.Cut(step, "\n#>")
		r.habits = append(r.habits, habit{"#" + do, strings.ReplaceAll(want, "\n#>", "")})
	}
	r.dir = filepath.Join("/srv", r.name, r.name)
	cluster.Must(t, r.host, "sh", "-ec", `umask 022; mkdir -p "$0"; cp -rT --no-preserve=mode testdata/month/site "$0"`, r.dir)
	t.Cleanup(func() {
		if _, err := cluster.Run(context.Background(), r.host, "docker", "compose", "-p", r.name, "down"); err != nil {
			t.Error(err)
		}
	})
	return r
}
