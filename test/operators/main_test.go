// Package operators runs cert-manager, Flux and CloudNativePG on real peers, each from its own manifests, and has
// them do their work. Only `make soak` runs it. docs/reference/operators.md says how they are built.
package operators

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// cluster has the peers h1 to h3. The tests take turns on it, and leave their operators running for the next.
var cluster labtest.Cluster

func TestMain(m *testing.M) {
	if flag.Parse(); testing.Short() {
		fmt.Println("make soak runs this")
		return
	}
	options := lab.Options{Peers: 3, VolumeDisks: true, Flags: []string{"--rebalance-after", "off"}}
	os.Exit(labtest.Main(m, "operators", options, func(_ context.Context, l *lab.Lab) error {
		cluster.Lab = l
		return nil
	}))
}

// moduleDir is where Go has a module's files, in the version that the go.mod in dir requires.
func moduleDir(t *testing.T, dir, module string) string {
	t.Helper()
	required, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	check(t, err)
	_, rest, found := strings.Cut(string(required), module+" v")
	if !found {
		t.Fatalf("%s/go.mod does not require %s", dir, module)
	}
	// Not `go list -m`, which needs a Go as new as that go.mod.
	cache, err := exec.CommandContext(t.Context(), "go", "env", "GOMODCACHE").Output()
	check(t, err)
	path := filepath.Join(strings.TrimSpace(string(cache)), module+"@v"+strings.Fields(rest)[0])
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run `go mod download %s` in test/operators/%s", err, module, dir)
	}
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// load puts images of bin/operators on all peers.
func load(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		cluster.Must(t, "h1", "rookery", "image", "load", filepath.Join(cluster.Bin, "operators", name+".tar"))
	}
}

// namespace runs rookery's commands in one, on a peer.
type namespace struct {
	t          *testing.T
	name, peer string
}

// in returns a namespace as h1 has it. If the test fails, its pods, events and logs are printed.
func in(t *testing.T, name string) *namespace {
	n := &namespace{t, name, "h1"}
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		t.Log(n.try("get", "pods,pvc,events", "-o", "wide"))
		t.Log(n.try("logs", "--selector", "!none", "--all-containers", "--prefix", "--tail", "20"))
	})
	return n
}

func (n *namespace) try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), labtest.Patience+time.Minute)
	defer cancel()
	out, err := cluster.Run(ctx, n.peer, append([]string{"rookery", "-n", n.name}, args...)...)
	return strings.TrimSpace(out), err
}

func (n *namespace) must(args ...string) string {
	n.t.Helper()
	out, err := n.try(args...)
	check(n.t, err)
	return out
}

func (n *namespace) file(text string) string {
	n.t.Helper()
	file := filepath.Join(n.t.TempDir(), "manifest.yaml")
	check(n.t, os.WriteFile(file, []byte(text), 0o644))
	return file
}

// apply tries until the manifest is taken: a webhook answers a moment after its pod is Ready.
func (n *namespace) apply(manifest string) {
	n.t.Helper()
	file := n.file(manifest)
	labtest.Eventually(n.t, labtest.Patience, func() error {
		_, err := n.try("apply", "-f", file)
		return err
	})
}

// denied wants the manifest refused, for a reason that only a webhook knows.
func (n *namespace) denied(manifest, reason string) {
	n.t.Helper()
	out, err := n.try("apply", "-f", n.file(manifest))
	if err == nil || !strings.Contains(out, reason) {
		n.t.Errorf("want a refusal with %q, got: %s", reason, out)
	}
}

// field is the value of a JSONPath in an object, which is named as KIND/NAME.
func (n *namespace) field(object, path string) string {
	n.t.Helper()
	return n.must("get", object, "-o", "jsonpath={"+path+"}")
}

// await waits until a field has this value.
func (n *namespace) await(object, path, want string) {
	n.t.Helper()
	n.prints(want, "get", object, "-o", "jsonpath={"+path+"}")
}

// prints runs a command until it succeeds and prints just this.
func (n *namespace) prints(want string, args ...string) {
	n.t.Helper()
	labtest.Eventually(n.t, labtest.Patience, func() error {
		got, err := n.try(args...)
		if err == nil && got != want {
			err = fmt.Errorf("%v printed %q, want %q", args, got, want)
		}
		return err
	})
}

// gone waits until an object is not there.
func (n *namespace) gone(object string) {
	n.t.Helper()
	n.prints("", "get", object, "--ignore-not-found", "-o", "name")
}

// condition is the JSONPath of a field of a condition.
func condition(kind, field string) string {
	return fmt.Sprintf(".status.conditions[?(@.type==%q)].%s", kind, field)
}

// ready waits until an object has the condition Ready.
func (n *namespace) ready(object string) {
	n.t.Helper()
	n.await(object, condition("Ready", "status"), "True")
}
