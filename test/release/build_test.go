package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// first is the commit of the first release.
const first = "69fc9ea58cd75c4cd2a95a9af798275ca6b07492"

// firstVersion is what the program of that release says that it is.
const firstVersion = "69fc9ea"

// second is the commit of 0.2.0, which has no stored operations.
const second = "3140b4f"

// third is the commit of 0.3.0.
const third = "e1ab838"

// last is the commit of the last release. Its program's version contains it. The Makefile reads this line.
const last = "c6ee7a96"

// isEarlier tells whether a peer's version is that of one of these releases.
func isEarlier(version string) bool {
	return version == firstVersion || version == second || version == third || strings.Contains(version, last)
}

// beforeEpochs is the last commit whose volumes have no epochs: the times of snapshots say what is newer.
const beforeEpochs = "179ee37bfbeefa42e913cf114c89e08e5e02b762"

// build returns the program of a commit. It is made from the project's history, which takes minutes, and kept beside
// today's. ROOKERY_PROGRAM_ with the commit's first seven digits names one that was built before.
func build(t *testing.T, commit string) string {
	t.Helper()
	version := commit[:len(firstVersion)]
	if program := os.Getenv("ROOKERY_PROGRAM_" + version); program != "" {
		return program
	}
	if testing.Short() && exec.Command("git", "cat-file", "-e", version).Run() != nil {
		t.Skipf("NO UPGRADE IS TESTED: this clone lacks commit %s; run `git fetch --unshallow`", version)
	}
	program := "bin/rookery-" + version
	if out, err := exec.CommandContext(t.Context(), "make", "-C", "../..", program).CombinedOutput(); err != nil {
		t.Fatalf("make %s: %v\n%s", program, err, out)
	}
	return filepath.Join("../..", program)
}
