package podman

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Freezer is the file by which all processes of a sandbox are made to stand still. It is of the kernel, so it
// works whatever Podman does.
type Freezer string

const (
	freezer1 = "freezer.state" // of control groups of version 1
	freezer2 = "cgroup.freeze"
)

// Freezer finds that of a running sandbox.
func (r *Runtime) Freezer(s *runtime.Sandbox) (Freezer, error) {
	groups, at, err := r.locate(s)
	if err != nil {
		return "", err
	}
	dir := groups.pod(groups.mounts.freezer, at.freezer)
	if dir == "" || !strings.Contains(filepath.Base(dir), s.ID) {
		return "", errors.New("there is no control group for each pod by which it could be frozen")
	}
	if groups.v2 {
		return Freezer(filepath.Join(dir, freezer2)), nil
	}
	return Freezer(filepath.Join(dir, freezer1)), nil
}

// Freeze returns when all processes stand still. If they do not, they go on.
func (f Freezer) Freeze(ctx context.Context) error {
	if err := f.Hold(ctx); err != nil {
		return errors.Join(err, f.Thaw())
	}
	return nil
}

// Hold is Freeze, but leaves the thawing to the caller after a failure too.
func (f Freezer) Hold(ctx context.Context) error {
	order, file, want := "FROZEN", string(f), "FROZEN"
	if filepath.Base(file) == freezer2 {
		order, file, want = "1", filepath.Join(filepath.Dir(file), "cgroup.events"), "frozen 1"
	}
	err := os.WriteFile(string(f), []byte(order), 0)
	for err == nil {
		var state []byte
		if state, err = os.ReadFile(file); err != nil || bytes.Contains(state, []byte(want)) {
			break
		}
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(time.Millisecond):
		}
	}
	if err != nil {
		return fmt.Errorf("freeze %s: %w", filepath.Dir(string(f)), err)
	}
	return nil
}

// Thaw lets the processes go on. Idempotent, also if there are none any more.
func (f Freezer) Thaw() error {
	order := "THAWED"
	if filepath.Base(string(f)) == freezer2 {
		order = "0"
	}
	if err := os.WriteFile(string(f), []byte(order), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("thaw: %w", err)
	}
	return nil
}
