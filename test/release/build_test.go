package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The commits of earlier releases.
const (
	first = "69fc9ea"
	// beforeEpochs is the last commit whose volumes have no epochs: the times of snapshots say what is newer.
	beforeEpochs = "179ee37"
	second       = "3140b4f" // 0.2.0
	third        = "e1ab838" // 0.3.0
)

// last is the commit of the last release. The Makefile reads this line.
const last = "c6ee7a96"

// build returns the program of a commit, whose version is that commit. It is made from the project's history, which takes minutes, and kept beside
// today's. ROOKERY_PROGRAM_ with the commit names one that was built before.
func build(t *testing.T, commit string) string {
	t.Helper()
	if program := os.Getenv("ROOKERY_PROGRAM_" + commit); program != "" {
		return program
	}
	if testing.Short() && exec.Command("git", "cat-file", "-e", commit).Run() != nil {
		t.Skipf("NO UPGRADE IS TESTED: this clone lacks commit %s; run `git fetch --unshallow`", commit)
	}
	program := "bin/rookery-" + commit
	if out, err := exec.CommandContext(t.Context(), "make", "-C", "../..", program).CombinedOutput(); err != nil {
		t.Fatalf("make %s: %v\n%s", program, err, out)
	}
	return filepath.Join("../..", program)
}
