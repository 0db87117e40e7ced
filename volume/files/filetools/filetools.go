// Package filetools has the forms of tar, test, readlink, stat and rm that `cp` and `watch` run in a container, so that
// the image needs none. It confines nothing itself: cmd/filetools is an ordinary process of the container.
package filetools

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// ErrFalse is the negative answer of test, and that of stat for a file that does not exist.
var ErrFalse = errors.New("the test is false")

// Run runs a command, which begins with the name of the tool.
func Run(ctx context.Context, command []string, in io.Reader, out io.Writer) error {
	is := func(form ...string) bool { // "" stands for any word
		return slices.EqualFunc(form, command, func(want, word string) bool { return want == "" || want == word })
	}
	switch {
	case is("test", "-e", ""), is("test", "-d", ""):
		if info, err := os.Stat(command[2]); err != nil || command[1] == "-d" && !info.IsDir() {
			return ErrFalse
		}
		return nil
	case is("stat", ""):
		return stat(out, command[1])
	case is("readlink", "-f", ""):
		target, err := filepath.EvalSymlinks(command[2])
		if err == nil {
			_, err = fmt.Fprintln(out, target)
		}
		return err
	case is("tar", "-cf", "-", "-C", "", "--", ""):
		return pack(ctx, out, command[4], command[6])
	case is("tar", "-cf", "-", "--one-file-system", "/"):
		return packRoot(ctx, out)
	case is("tar", "-xpf", "-", "-C", ""):
		return unpack(ctx, in, command[4])
	case is("tar", "-xpf", "-", "-C", "", "--keep-directory-symlink"):
		return overlay(in, command[4])
	case len(command) > 3 && slices.Equal(command[:3], []string{"rm", "-rf", "--"}):
		return remove(command[3:])
	}
	return fmt.Errorf("this peer has no file tool for %q: use a rookery of the peer's version", command)
}

// stat prints Docker's description of a path, as JSON.
func stat(out io.Writer, file string) error {
	info, err := os.Lstat(file)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return ErrFalse
	} else if err != nil {
		return err
	}
	described := map[string]any{"name": filepath.Base(file), "size": info.Size(), "mode": info.Mode(), "mtime": info.ModTime()}
	if info.Mode()&os.ModeSymlink != 0 {
		target, err := filepath.EvalSymlinks(file)
		if err != nil { // it leads nowhere
			if target, err = os.Readlink(file); err != nil {
				return err
			}
		}
		described["linkTarget"] = target
	}
	return json.NewEncoder(out).Encode(described)
}

func packRoot(ctx context.Context, out io.Writer) error {
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return fmt.Errorf("list the mounts: %w", err)
	}
	var points []string
	for _, m := range mounts {
		points = append(points, m.Mountpoint)
	}
	return archive.PackRoot(ctx, out, points)
}

func pack(ctx context.Context, out io.Writer, dir, name string) error {
	if name == "." { // Pack leaves the directory itself out
		info, err := os.Stat(dir)
		if err != nil {
			return err
		}
		h, err := tar.FileInfoHeader(info, "")
		if err != nil {
			return err
		}
		h.Name = "./"
		if err := tar.NewWriter(out).WriteHeader(h); err != nil {
			return err
		}
	}
	return archive.Pack(ctx, out, strings.TrimSuffix(dir, "/")+"/"+name, name, nil) // not cleaned: LINK/. follows LINK
}

// mayGiveAway tells whether this process may make files for other owners.
func mayGiveAway() (bool, error) {
	var capabilities [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &capabilities[0]); err != nil {
		return false, fmt.Errorf("read the capabilities: %w", err)
	}
	const needed = 1<<unix.CAP_CHOWN | 1<<unix.CAP_FOWNER
	return capabilities[0].Effective&needed == needed, nil
}

// unpack keeps the archive's owners if this process may give files away.
func unpack(ctx context.Context, in io.Reader, dir string) error {
	var owner *archive.Owner
	if owns, err := mayGiveAway(); err != nil {
		return err
	} else if !owns {
		owner = &archive.Owner{UID: os.Geteuid(), GID: os.Getegid()}
	}
	if err := archive.Unpack(ctx, in, dir, owner); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, in) // tar pads its archive
	return err
}
