// Package mountpoint tells a directory from the bare mount point that is left when its disk or share is not mounted.
package mountpoint

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/moby/sys/mountinfo"
)

// Waiver is the file with which a person says that its directory is to be used as it is.
const Waiver = ".rookery-no-mount"

// Unmounted is the error for a directory that belongs on a file system which is not mounted.
type Unmounted struct{ Dir, Point string }

// What says it without the cure.
func (u Unmounted) What() string {
	if u.Dir == u.Point {
		return u.Dir + " is not mounted"
	}
	return fmt.Sprintf("%s belongs on the file system at %s, which is not mounted", u.Dir, u.Point)
}

// Cure says what to do.
func (u Unmounted) Cure() string {
	return fmt.Sprintf("mount %s; if it is gone for good, "+
		"`mkdir -p %s && touch %s` continues without it (delete that file before you mount another)",
		u.Point, u.Dir, filepath.Join(u.Dir, Waiver))
}

func (u Unmounted) Error() string { return u.What() + ": " + u.Cure() }

// Of returns the mount point of the file system that dir is on, or would be made on. It comes with an [Unmounted] if a
// mount point nearer to dir is bare: one of /etc/fstab, or of was, earlier results. It hangs if that file system does.
func Of(dir string, was ...string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	_, unwaived := os.Stat(filepath.Join(dir, Waiver)) // first: an automounter mounts by it
	target, err := securejoin.SecureJoin("/", dir)     // follows links, also those that lead to nothing
	if err != nil {
		return "", err
	}
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return "", fmt.Errorf("look at what is mounted: %w", err)
	}
	var points []string
	for _, m := range mounts {
		points = append(points, m.Mountpoint)
	}
	fstab, err := os.ReadFile("/etc/fstab")
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		return "", err
	}
	is, expected := nearest(target, points), nearest(target, append(listed(string(fstab)), was...))
	if len(expected) > len(is) && unwaived != nil {
		return is, Unmounted{target, expected}
	}
	return is, nil
}

// Check returns an [Unmounted] for a path at or below a bare mount point, as [Of] does. A waiver in the mount point
// counts for all below it.
func Check(path string, was ...string) error {
	_, err := Of(path, was...)
	if bare, is := errors.AsType[Unmounted](err); is {
		_, err = Of(bare.Point, was...)
	}
	return err
}

// nearest is the innermost of the mount points that has dir.
func nearest(dir string, points []string) string {
	found := "/"
	for _, point := range points {
		if len(point) > len(found) && strings.HasPrefix(dir+"/", point+"/") {
			found = point
		}
	}
	return found
}

// listed are the mount points in an fstab(5).
func listed(fstab string) (points []string) {
	for line := range strings.Lines(fstab) {
		if f := strings.Fields(line); len(f) > 1 && !strings.HasPrefix(f[0], "#") {
			points = append(points, filepath.Clean(strings.ReplaceAll(f[1], `\040`, " ")))
		}
	}
	return points
}
