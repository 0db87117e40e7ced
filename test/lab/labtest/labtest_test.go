package labtest

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// gotestsum repeats nothing after a line that begins with "panic: ". Each case fails, in a process of its own.
func TestOnlyAFailedCheckOfDataForbidsARetry(t *testing.T) {
	for name, c := range map[string]struct {
		check func(*testing.T)
		final bool
	}{
		"found":   {func(t *testing.T) { defer NoRetry(t); HasData(t, "a b", "b") }, false},
		"missing": {func(t *testing.T) { HasData(t, "a", "b") }, true},
		"unread":  {func(t *testing.T) { defer NoRetry(t); t.Fatal("no such file") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			if os.Getenv("LABTEST_FAIL") != "" {
				t.Error("something else was slow")
				c.check(t)
				return
			}
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run", t.Name())
			cmd.Env = append(os.Environ(), "LABTEST_FAIL=1")
			out, err := cmd.CombinedOutput()
			if err == nil || strings.Contains(string(out), "\npanic: ") != c.final {
				t.Errorf("got %q and %v, want a failure with final=%t", out, err, c.final)
			}
		})
	}
}
