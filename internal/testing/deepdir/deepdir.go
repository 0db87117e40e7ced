// Package deepdir gives tests a directory whose path is too long for a system call.
package deepdir

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// Path is the relative path that [Make] creates. It is over twice as long as PATH_MAX.
func Path() string { return strings.Repeat(strings.Repeat("d", 255)+"/", 33) + "deep" }

// Make creates [Path] below top unless it exists, and returns a short path that leads there until the test ends.
func Make(t *testing.T, top string) string {
	t.Helper()
	root, err := os.OpenRoot(top)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	if err := root.MkdirAll(Path(), 0o755); err != nil {
		t.Fatal(err)
	}
	dir, err := root.Open(Path())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dir.Close() })
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), dir.Fd())
}
