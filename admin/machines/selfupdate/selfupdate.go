// Package selfupdate replaces the daemon's own program by that of a signed bundle, and starts it in the daemon's place.
// Peers and witnesses use it alike, so it knows nothing of Kubernetes.
package selfupdate

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/internal/durable"
)

// trialTimeout is for `rookery version`, on a small board that reads the program from its SD card.
const trialTimeout = time.Minute

// Program is the file that the daemon was started from. Its methods may be called concurrently.
type Program struct {
	Path, Version string
	// Args start the daemon again. They lack the program's name.
	Args []string

	replacing sync.Mutex
	replaced  atomic.Bool
	restarts  atomic.Bool
	stop      func() // ends the daemon
}

// Accepts finds the program of a bundle that may take the place of this one: one of the keys has signed it, and its
// version is newer.
func (p *Program) Accepts(header bundle.Header, keys []bundle.PublicKey) (version string, part bundle.Part, err error) {
	info, err := header.Parse()
	if err == nil {
		err = info.Trusted(keys)
	}
	if err != nil {
		return "", part, err
	}
	part, carried := info.ProgramFor(runtime.GOARCH)
	switch {
	case !cluster.Newer(info.Version, p.Version):
		err = fmt.Errorf("the bundle's version, %s, is not newer than this peer's, %s", info.Version, p.Version)
	case !carried:
		err = fmt.Errorf("the bundle has no program for %s: pack it with that among --arch, and without --since", runtime.GOARCH)
	case unix.Access(filepath.Dir(p.Path), unix.W_OK) != nil:
		err = fmt.Errorf("%s cannot be written: update this machine as it was installed", filepath.Dir(p.Path))
	}
	return info.Version, part, err
}

// Replace puts content in the place of the file, if it is what [Program.Accepts] finds, and runs here. Otherwise, and
// if it is interrupted, the file is as it was. It returns the new version.
func (p *Program) Replace(ctx context.Context, h bundle.Header, keys []bundle.PublicKey, content io.Reader) (string, error) {
	version, part, err := p.Accepts(h, keys)
	switch {
	case err != nil:
		return "", err
	case !p.replacing.TryLock():
		return "", errors.New("this peer is being updated by another command: try again when that has ended")
	}
	defer p.replacing.Unlock()
	if p.replaced.Load() { // Version is no longer the file's
		return "", errors.New("this peer has just been updated by another command, and restarts")
	}
	next := p.Path + ".bundle"
	defer os.Remove(next) // it is gone if all went well
	if err := receive(next, part, content); err != nil {
		return "", fmt.Errorf("receive the program, so %s is as it was: %w", p.Path, err)
	}
	if err := runs(ctx, next, version); err != nil {
		return "", fmt.Errorf("the new program does not run on this machine, so %s is as it was: %w", p.Path, err)
	}
	if err := durable.Rename(next, p.Path); err != nil {
		return "", err
	}
	p.replaced.Store(true)
	return version, nil
}

// receive writes the file, and makes it executable only when it is what was signed.
func receive(path string, part bundle.Part, content io.Reader) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // a crash has left it
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	sum := sha256.New()
	_, err = io.CopyN(io.MultiWriter(f, sum), content, part.Size)
	if err == nil && fmt.Sprintf("sha256:%x", sum.Sum(nil)) != part.Digest {
		err = errors.New("it is not the one that was signed")
	}
	if err == nil {
		err = errors.Join(f.Chmod(0o755), f.Sync())
	}
	return errors.Join(err, f.Close())
}

func runs(ctx context.Context, path, version string) error {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "version").CombinedOutput()
	// A child that another goroutine has forked has the file open for writing until it executes its own program.
	for errors.Is(err, syscall.ETXTBSY) {
		time.Sleep(10 * time.Millisecond)
		out, err = exec.CommandContext(ctx, path, "version").CombinedOutput()
	}
	if err != nil {
		return fmt.Errorf("%w: %.200q", err, out)
	}
	if words := strings.Fields(string(out)); len(words) < 2 || words[1] != version {
		return fmt.Errorf("it says %.200q, and should have version %s", out, version)
	}
	return nil
}
