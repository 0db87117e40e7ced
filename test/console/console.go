// Package console runs the web console's Playwright tests, which are in admin/console, against a lab. Its tests and the
// benchmark call it.
package console

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// Playwright prepares `playwright test ARGS`. It has the network of the lab's client, and otherwise is on this machine,
// so that it can call bin/lab. The pages are those that the peers serve.
func Playwright(ctx context.Context, l *lab.Lab, args ...string) (*exec.Cmd, error) {
	for _, program := range []string{"node", "/usr/bin/chromium"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("%w; `make deps-test` installs it", err)
		}
	}
	dir := filepath.Join(filepath.Dir(l.Bin), "admin", "console")
	program := filepath.Join(dir, "node_modules", ".bin", "playwright")
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("%w; run `npm ci --ignore-scripts` in %s", err, dir)
	}
	cmd := l.NetworkCommand(ctx, lab.Client, append([]string{program, "test", "--forbid-only"}, args...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "ROOKERY_LAB="+l.Dir, "ROOKERY_CONSOLE_DIST=")
	// Interrupted, it ends its browsers.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 30*time.Second
	return cmd, nil
}
