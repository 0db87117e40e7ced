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
	bin, err := filepath.Abs("../../bin")
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(bin, "rookery-"+version)
	if _, err := os.Stat(program); err == nil {
		return program
	}
	source := t.TempDir()
	sh(t, "../..", `git cat-file -e "$0^{commit}" || { echo "this clone lacks commit $0: git fetch --unshallow"; exit 1; }
		git archive "$0" | tar x -C "$1"`, commit, source)
	sh(t, source, `make bin/rookery VERSION="$0" && cp bin/rookery "$1.new" && mv "$1.new" "$1"`, version, program)
	return program
}

// sh runs a script in a directory, without what a make above this test would have a make below it do.
func sh(t *testing.T, dir, script string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-o", "pipefail", "-ec", script}, args...)...)
	cmd.Dir = dir
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "MAKE") && !strings.HasPrefix(v, "MFLAGS") {
			cmd.Env = append(cmd.Env, v)
		}
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build an earlier program: %v\n%s", err, out)
	}
}
