// Package sim runs whole peers in one process and in virtual time, on simulated machines. A test is a scenario that
// calls a user's verbs and injects faults, or a seeded walk that mixes them. All along, the site's applications record
// their acknowledged writes, and the run fails as soon as a promise is broken. docs/design/simulation.md has the design.
package sim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"syscall"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
	"github.com/rundigitalplatform/rookery/test/sim/internal/syncs"
)

// dirVariable tells the process of a run where its disks are.
const dirVariable = "ROOKERY_SIM_DIR"

// Run runs a scenario on a site of so many peers, which is ready and has no application yet.
// As with [bubble.Run], a test calls it once, and does nothing else. With STORY=1 one that passes tells its story too.
func Run(t *testing.T, peers int, scenario func(*Site)) {
	t.Helper()
	if bubble.Inside() {
		dir := os.Getenv(dirVariable)
		if err := confine(dir); err != nil {
			t.Fatal(err)
		}
		bubble.Enter(t, func(*testing.T) {
			s := newSite(dir, peers)
			defer func() { // also after t.Fatal
				if r := recover(); r != nil {
					s.Fatalf("the scenario has panicked: %v\n%s", r, debug.Stack())
				} else if t.Failed() {
					s.Fatalf("the test has reported an error, which stands above")
				}
				s.exit(0)
			}()
			scenario(s)
		})
		return
	}
	t.Parallel()
	dir, err := os.MkdirTemp(fastDir(), "rookery-sim-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	story, err := runAgain(t, dir)
	if err != nil {
		t.Fatalf("%v\n%s%s", err, story, keepLog(dir))
	} else if os.Getenv("STORY") != "" {
		t.Logf("\n%s%s", story, keepLog(dir))
	}
}

// fastDir is in memory where there is room: peers sync their files all the time.
func fastDir() string {
	const memory, enough = "/dev/shm", 1 << 30
	if fs := new(syscall.Statfs_t); syscall.Statfs(memory, fs) == nil && fs.Bavail*uint64(fs.Bsize) >= enough {
		return memory
	}
	return os.TempDir()
}

// runAgain runs the test in a new process, and returns what that has printed.
func runAgain(t *testing.T, dir string) ([]byte, error) {
	parent, child, err := syncs.Pair()
	if err != nil {
		return nil, err
	}
	served := make(chan error)
	go func() { served <- syncedIn(dir).Serve(parent) }()
	cmd := bubble.Command(t)
	cmd.Env, cmd.ExtraFiles = append(cmd.Env, dirVariable+"="+dir), []*os.File{child}
	cmd.Args = append(cmd.Args, "-test.v") // else what a scenario says through t would stay in a buffer
	story, err := cmd.CombinedOutput()
	story = regexp.MustCompile(`(?m)^=== .*\n`).ReplaceAll(story, nil)
	return story, errors.Join(err, child.Close(), <-served)
}

func syncedIn(dir string) syncs.Copies { return syncs.Copies(filepath.Join(dir, "synced")) }

// keepLog saves the log of all daemons, and says where.
func keepLog(dir string) string {
	kept := filepath.Join(os.TempDir(), filepath.Base(dir)+".log")
	log, err := os.ReadFile(filepath.Join(dir, logFile))
	if err == nil {
		err = os.WriteFile(kept, log, 0o644)
	}
	if err != nil {
		return fmt.Sprint("The daemons' log is lost: ", err)
	}
	return "The daemons' log is in " + kept
}
