package main

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/cmd/rookery/embedded"
)

// The guard kills the pods of a lease that has ended, without a home and a cache: from memory, or, in a rookery that
// was built without the small guard, in place.
func TestGuardNeedsNoDisk(t *testing.T) {
	if dir := os.Getenv("GUARD_OF"); dir != "" {
		runCompanion([]string{guardVerb, dir})
		t.Fatal("it has returned")
	}
	pod := exec.CommandContext(t.Context(), "sleep", "120")
	if err := pod.Start(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir() // a control group too, as far as the guard can tell
	for name, text := range map[string]string{
		"cgroup.procs": fmt.Sprint(pod.Process.Pid),
		"order.json":   fmt.Sprintf(`{"Until": 1, "Groups": [%q]}`, dir),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var said strings.Builder
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestGuardNeedsNoDisk$")
	cmd.Env, cmd.Stderr = []string{"GUARD_OF=" + dir, "XDG_CACHE_HOME=/dev/null"}, &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if err := pod.Wait(); err == nil {
		t.Error("the pod was not killed")
	}
	program, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", cmd.Process.Pid))
	if err != nil || strings.HasPrefix(program, "/memfd:guard") != embedded.Guard.Carried() {
		t.Errorf("the guard is %s (%v); the small one is carried: %t", program, err, embedded.Guard.Carried())
	}
	if err := os.Remove(filepath.Join(dir, "order.json")); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("without an order: %v: %s", err, &said)
	}
}

func TestMissingCompanionIsTold(t *testing.T) {
	var log strings.Builder
	command := companion("absent", slog.New(slog.NewTextHandler(&log, nil)))
	if !strings.Contains(log.String(), "level=ERROR") || !strings.Contains(log.String(), "make build") {
		t.Errorf("the log has %q", &log)
	}
	if strings.Join(command, " ") != "/proc/self/exe absent" {
		t.Errorf("the command is %q", command)
	}
}
