package repo

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

// With other flags than the Makefile's, an editor would miss files, and compile Kubernetes once more.
func TestTheEditorHasTheFlagsOfTheMakefile(t *testing.T) {
	var workspace struct {
		Settings struct {
			Env map[string]string `json:"go.toolsEnvVars"`
		}
	}
	if err := json.Unmarshal([]byte(textOf(t, "rookery.code-workspace")), &workspace); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MAKEFLAGS", "") // of the make that runs this test
	want, err := exec.Command("make", "-s", "--no-print-directory", "env").Output()
	if err != nil {
		t.Fatal(err)
	}
	env := workspace.Settings.Env
	if got := fmt.Sprintf("export CGO_ENABLED=%s GOFLAGS='%s'", env["CGO_ENABLED"], env["GOFLAGS"]); got != strings.TrimSpace(string(want)) {
		t.Errorf("rookery.code-workspace has\n%s\nbut the Makefile\n%s", got, want)
	}
}
