// Package freezeorder has a file system in an image file frozen before the disk that holds the image.
//
// For a hypervisor's snapshot, its guest agent freezes all mounts of block devices, the newest first. To freeze a file
// system is to write it out, which waits for ever if the disk below is frozen already. Any later bind mount of that
// disk brings this about, whoever makes it. So an anchor, a bind mount of one empty file of the image, is kept at the
// end of the mount table. The anchor is inside the image, so its path leads there also while it is being renewed.
//
// Package pools calls it.
package freezeorder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Anchor is the name of the file that is mounted on itself.
const Anchor = ".rookery-anchor"

// Keep renews the anchor of the image at top whenever the mount table asks for that, until stop is called. The anchor
// stays then, as pods and their mounts do. Without an image at top it does nothing. report gets the result of each attempt,
// and is not called once stop has returned.
func Keep(top string, report func(error)) (stop func()) {
	resolved, err := filepath.EvalSymlinks(top)
	if err == nil {
		stop, err = watch(func() { report(renew(resolved)) }, report)
	}
	if err == nil {
		return stop
	}
	if !errors.Is(err, fs.ErrNotExist) {
		report(err)
	}
	return func() {}
}

// watch calls changed now and after changes of the mount table, or else failed. Neither is called once stop has returned.
func watch(changed func(), failed func(error)) (stop func(), err error) {
	table, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	raw, err := table.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, table.Close())
	}
	var watching sync.WaitGroup
	var stopped atomic.Bool
	watching.Go(func() {
		// Go's poller is edge-triggered, and each change is an edge. So this takes no thread.
		if err := raw.Read(func(uintptr) bool { changed(); return false }); !stopped.Load() {
			failed(fmt.Errorf("watch the mount table: %w", err))
		}
	})
	return func() {
		stopped.Store(true)
		table.Close()
		watching.Wait()
	}, nil
}

func renew(top string) error {
	// A guest agent leaves out the others.
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) { return m.Major == 0 && m.FSType != "btrfs", false })
	isImage := func(m *mountinfo.Info) bool { return m.Mountpoint == top && strings.HasPrefix(m.Source, "/dev/loop") }
	if err != nil || !slices.ContainsFunc(mounts, isImage) {
		return err
	}
	anchor := filepath.Join(top, Anchor)
	if _, err = os.Lstat(anchor); errors.Is(err, fs.ErrNotExist) { // before it is needed: the image may be full by then
		err = os.WriteFile(anchor, nil, 0o600)
	}
	if err != nil || isLast(mounts, top) {
		return err
	}
	if err := Release(top); err != nil {
		return err
	}
	if err := unix.Mount(anchor, anchor, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount %s: %w", anchor, err)
	}
	return nil
}

// isLast tells whether nothing but anchors was mounted after an image or its anchor.
func isLast(mounts []*mountinfo.Info, top string) bool {
	for _, m := range slices.Backward(mounts) {
		if filepath.Base(m.Mountpoint) != Anchor {
			return m.Mountpoint == top
		}
		if filepath.Dir(m.Mountpoint) == top {
			return true
		}
	}
	return false
}

// Release unmounts the anchor of the image at top, if it has one, so that the image can be unmounted.
func Release(top string) error {
	anchor := filepath.Join(top, Anchor)
	err := unix.Unmount(anchor, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmount %s: %w", anchor, err)
	}
	return nil
}
