package compose

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// cluster has the peers h1 to h3, with the images localhost/busybox:1, localhost/hello:1 and localhost/hello:2.
// A test that crashes a peer or needs the ports 80 and 443 must not call t.Parallel.
var cluster labtest.Cluster

func TestMain(m *testing.M) {
	options := lab.Options{Peers: 3, VolumeDisks: true}
	os.Exit(labtest.Main(m, "compose", options, func(_ context.Context, l *lab.Lab) error {
		cluster.Lab = l
		return nil
	}))
}

// project is a directory with a Compose file, whose commands run on one host.
type project struct {
	t         *testing.T
	name, dir string
	host      string
}

// newProject writes files, by their relative paths, into a directory with the project's name. Its commands run on h1.
// The project is taken down when the test ends.
func newProject(t *testing.T, name string, files map[string]string) *project {
	t.Helper()
	p := &project{t: t, name: name, dir: filepath.Join(t.TempDir(), name), host: "h1"}
	for path, text := range files {
		p.write(path, text)
	}
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := cluster.Run(context.Background(), p.host, "rookery", "-n", name, "get", "pods,pvc,events", "-o", "wide")
			t.Log(out)
		}
		if out, err := p.run(context.Background(), "down", "-v", "-t", "0", "--remove-orphans"); err != nil {
			t.Errorf("down: %v: %s", err, out)
		}
	})
	return p
}

func (p *project) write(path, text string) {
	p.t.Helper()
	path = filepath.Join(p.dir, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		p.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		p.t.Fatal(err)
	}
}

// run runs `rookery compose` in the project's directory, and returns what it printed on both streams.
func (p *project) run(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, labtest.Patience)
	defer cancel()
	return cluster.Run(ctx, p.host, append([]string{"env", "-C", p.dir, "rookery", "compose"}, args...)...)
}

// must is run, and fails the test unless the command succeeds.
func (p *project) must(args ...string) string {
	p.t.Helper()
	out, err := p.run(p.t.Context(), args...)
	if err != nil {
		p.t.Fatal(err)
	}
	return out
}

// refused runs a command that has to fail with all of these words.
func (p *project) refused(args []string, words ...string) {
	p.t.Helper()
	out, err := p.run(p.t.Context(), args...)
	if err == nil {
		p.t.Fatalf("%v succeeded, and should have been refused: %s", args, out)
	}
	contains(p.t, out, words...)
}

// sh runs a shell script in a service's container.
func (p *project) sh(service, script string) string {
	p.t.Helper()
	return p.must("exec", "-T", service, "sh", "-c", script)
}

func contains(t *testing.T, out string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(out, word) {
			t.Errorf("%q is missing in:\n%s", word, out)
		}
	}
}
