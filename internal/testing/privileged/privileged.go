// Package privileged marks the tests that need root: for mounts, network namespaces, Podman or other users' files.
package privileged

import (
	"os"
	"testing"
)

// Skipped tells whether such tests are left out, as `make quick` asks by ROOKERY_SKIP_ROOT=1.
func Skipped() bool { return skipped }

// skipped is read at the start, since some tests clear the environment.
var skipped = os.Getenv("ROOKERY_SKIP_ROOT") == "1"

// Require fails a test without root, unless such tests are [Skipped]: one that is skipped unasked proves nothing.
func Require(t testing.TB) {
	t.Helper()
	if Skipped() {
		t.Skip("needs root: `sudo make test` runs it")
	} else if os.Geteuid() != 0 {
		t.Fatal("needs root: run `sudo make test`, or `make quick` for the tests that need none")
	}
}
