// Package selfupdate replaces the daemon's own program by that of a signed bundle, and starts it in the daemon's place.
// Package peer/bundles receives the program; cmd/rookery ends the daemon in between.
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
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/durable"
	"github.com/rundigitalplatform/rookery/machines"
	"github.com/rundigitalplatform/rookery/machines/bundle"
)

// trialTimeout is for `rookery version`, on a small board that reads the program from its SD card.
const trialTimeout = time.Minute

// Program is the file that this process was started from. Its methods may be called concurrently.
type Program struct {
	Path, Version, Arch string

	replacing sync.Mutex
}

// Replace puts content in the place of the file, if one of the keys has signed a bundle with that content, its version
// is newer, and it runs here. Otherwise, and if it is interrupted, the file is as it was. It returns the new version.
func (p *Program) Replace(ctx context.Context, header bundle.Header, keys []bundle.PublicKey, content io.Reader) (string, error) {
	info, err := header.Parse()
	if err == nil {
		err = info.Trusted(keys)
	}
	if err != nil {
		return "", err
	}
	part, carried := info.ProgramFor(p.Arch)
	switch {
	case !machines.Newer(info.Version, p.Version):
		return "", fmt.Errorf("the bundle's version, %s, is not newer than this peer's, %s", info.Version, p.Version)
	case !carried:
		return "", fmt.Errorf("the bundle has no program for %s: pack it with --arch", p.Arch)
	case !p.replacing.TryLock():
		return "", errors.New("this peer is being updated by another command: try again when that has ended")
	}
	defer p.replacing.Unlock()
	next := p.Path + ".bundle"
	defer os.Remove(next) // it is gone if all went well
	if err := receive(next, part, content); err != nil {
		return "", fmt.Errorf("receive the program, so %s is as it was: %w", p.Path, err)
	}
	if err := runs(ctx, next, info.Version); err != nil {
		return "", fmt.Errorf("the new program does not run on this machine, so %s is as it was: %w", p.Path, err)
	}
	return info.Version, durable.Rename(next, p.Path)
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
