package console

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

var shared *lab.Lab

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	backups, err := os.MkdirTemp("", "rookery-console-backups-")
	if err != nil {
		fmt.Println("panic: the lab cannot be prepared:", err)
		return 1
	}
	defer os.RemoveAll(backups)
	o := lab.Options{Peers: 3, Flags: []string{"--backup-to", backups}}
	return labtest.Main(m, "console", o, func(_ context.Context, l *lab.Lab) error {
		shared = l
		return nil
	})
}

// TestConsole runs the tests of the console's pure code, and the walks that can share a cluster.
func TestConsole(t *testing.T) { walk(t, "units", "walks") }

// TestConsoleFaults runs the walks that hurt machines, one at a time.
func TestConsoleFaults(t *testing.T) { walk(t, "faults") }

// walk runs projects of admin/console/playwright.config.ts; of their tests those that match ROOKERY_WALKS, if that is set.
// Otherwise -short leaves out those with the tag @soak.
func walk(t *testing.T, projects ...string) {
	args := []string{"--retries=1", "--output", filepath.Join(shared.Bin, "tests", "console", t.Name())}
	for _, p := range projects {
		args = append(args, "--project="+p)
	}
	if only := os.Getenv("ROOKERY_WALKS"); only != "" {
		args = append(args, "--grep="+only, "--pass-with-no-tests") // it may match in the other test only
	} else if testing.Short() {
		args = append(args, "--grep-invert=@soak")
	}
	if deadline, ok := t.Deadline(); ok { // so that it still says what has failed
		left := max(time.Until(deadline)-time.Minute, time.Second)
		args = append(args, fmt.Sprint("--global-timeout=", left.Milliseconds()))
	}
	cmd, err := Playwright(t.Context(), shared, args...)
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatalf("playwright: %v", err)
	}
}
