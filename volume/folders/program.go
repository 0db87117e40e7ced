package folders

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// program finds cmd/mount. It implements [trees].
type program func() (path string, err error)

func (p program) fingerprint(ctx context.Context, dir *os.File) (string, error) {
	return p.run(ctx, []*os.File{dir}, "fingerprint")
}

func (p program) mirror(ctx context.Context, from, to *os.File, since int64) error {
	_, err := p.run(ctx, []*os.File{from, to}, "mirror", strconv.FormatInt(since, 10))
	return err
}

func (p program) measure(ctx context.Context, from, to *os.File) (room mountwire.Room, _ error) {
	text, err := p.run(ctx, []*os.File{from, to}, "measure")
	if err == nil {
		err = json.Unmarshal([]byte(text), &room)
	}
	return room, err
}

func (p program) outline(ctx context.Context, from, to *os.File) error {
	_, err := p.run(ctx, []*os.File{from, to}, "outline")
	return err
}

func (p program) move(ctx context.Context, from, to *os.File, bytes int64) (mountwire.Progress, error) {
	left, err := p.run(ctx, []*os.File{from, to}, "move", strconv.FormatInt(bytes, 10))
	return mountwire.Progress(left), err
}

func (p program) difference(ctx context.Context, a, b *os.File) (string, error) {
	return p.run(ctx, []*os.File{a, b}, "difference")
}

// run has the process end with this one: the next daemon must not find it at work.
func (p program) run(ctx context.Context, dirs []*os.File, args ...string) (string, error) {
	path, err := p()
	if err != nil {
		return "", err
	}
	runtime.LockOSThread() // the signal comes when the thread ends
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.ExtraFiles, cmd.SysProcAttr = dirs, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && len(failed.Stderr) > 0 {
		err = errors.New(strings.TrimSpace(string(failed.Stderr)))
	}
	return strings.TrimSpace(string(out)), err
}
