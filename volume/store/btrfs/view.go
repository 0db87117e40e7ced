package btrfs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// View shows the volumes in a Config's Dir, and changes no byte there. Its mount is in no mount table, so it ends with
// this process, however that ends.
type View struct {
	shelf.Shelf
	// Mounted: the image was mounted already, and is read there.
	Mounted bool
	// Doubt is why files may be missing or damaged although they can be read; nil: they are not.
	Doubt error

	undo []func() error
}

// OpenView mounts the image of a directory read-only, if it has one. A store cannot be opened meanwhile.
//
// After a crash, writes that were synced are in a log, which btrfs replays only on a device that it can write to. It
// gets one from the program that overlay finds (cmd/mount). If that fails too, it is mounted with options for rescue.
func OpenView(dir string, overlay func() (program string, err error)) (*View, error) {
	p := newPool(dir)
	v := &View{Shelf: shelf.Shelf(p.top)}
	if _, err := os.Lstat(p.image); errors.Is(err, fs.ErrNotExist) {
		return v, p.needsNoImage()
	}
	if v.Mounted, _ = isMount(p.top); v.Mounted { // a copy of the disk may lack the mount point
		return v, nil
	}
	if top, err := findOutside(p.image); err != nil {
		return nil, err
	} else if top != "" {
		return &View{Shelf: shelf.Shelf(top), Mounted: true}, nil
	}
	if err := v.mountImage(p, overlay); err != nil {
		return nil, errors.Join(err, v.Close())
	}
	return v, nil
}

// needsNoImage is an error if a pool without an image must have had one.
func (p *pool) needsNoImage() error {
	entries, _ := os.ReadDir(p.top) // onBtrfs has the error
	if is, _, err := onBtrfs(p.top); err != nil || !is && len(entries) == 0 {
		return errors.Join(fmt.Errorf("%s is missing", p.image), err)
	}
	return nil
}

func (v *View) mountImage(p *pool, overlay func() (string, error)) error {
	unlock, err := p.lock()
	if err != nil {
		return err
	}
	v.undo = append(v.undo, unlock)
	image, err := openIdle(p.image)
	if err != nil {
		return err
	}
	defer image.Close()
	err = v.mount(image, "")
	if errors.Is(err, unix.ENODEV) {
		return errors.New("this kernel has no btrfs (try `modprobe btrfs`)")
	} else if _, refused := errors.AsType[refusedError](err); !refused {
		return err
	}
	if err = v.replay(image, overlay); err == nil {
		return nil
	}
	return v.rescue(image, err)
}

// openIdle opens an image that only root can have written, and that is not mounted elsewhere.
func openIdle(path string) (*os.File, error) {
	image, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOATIME|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(trusted(image), idle(image)); err != nil {
		return nil, errors.Join(err, image.Close())
	}
	return image, nil
}

// trusted refuses the images of other users, since the kernel is not safe from a crafted one.
func trusted(image *os.File) error {
	var stat unix.Stat_t
	if err := unix.Fstat(int(image.Fd()), &stat); err != nil {
		return err
	}
	if stat.Uid != 0 || stat.Mode&(unix.S_IFMT|0o022) != unix.S_IFREG {
		return fmt.Errorf("%s is not a file that only root can write: if you trust it, use `chown root` and `chmod 600`", image.Name())
	}
	return nil
}

func idle(image *os.File) error {
	device, err := attached(image)
	if device == nil {
		return err
	}
	defer device.Close()
	if hasBtrfs(device.Name()) {
		return fmt.Errorf("%s is mounted elsewhere (see `findmnt %s`): unmount it, or end the pods that use it", image.Name(), device.Name())
	}
	return nil
}

func (v *View) replay(image *os.File, overlay func() (string, error)) error {
	program, err := overlay()
	if err != nil {
		return err
	}
	writable, wait, err := startOverlay(program, image)
	if err != nil {
		return fmt.Errorf("make an overlay for it with FUSE: %w", err)
	}
	defer writable.Close()
	v.undo = append(v.undo, wait)
	return v.mount(writable, "")
}

// rescue gives up as little as it has to. cause is why the image could not be mounted in order.
func (v *View) rescue(image *os.File, cause error) error {
	for _, try := range []struct{ options, loss string }{
		{"nologreplay", "the last minute of writes may be missing"},
		{"nologreplay usebackuproot", "the last minutes of writes may be missing"},
		{"all", "files may be missing, or damaged without an error"},
	} {
		if v.mount(image, try.options) == nil {
			v.Doubt = fmt.Errorf("%s is mounted for rescue (%s), so %s: %w", image.Name(), try.options, try.loss, cause)
			return nil
		}
	}
	return fmt.Errorf("%s cannot be mounted: %w. `btrfs restore` may still get files out of it", image.Name(), cause)
}

// mount mounts a file read-only, with some options for rescue or "".
func (v *View) mount(image *os.File, rescue string) error {
	device, err := newLoop(image, 0)
	if err != nil {
		return err
	}
	defer device.Close()
	options := []string{"source=" + device.Name(), "ro"}
	for option := range strings.FieldsSeq(rescue) {
		options = append(options, "rescue="+option)
	}
	top, err := mountDetached("btrfs", unix.MOUNT_ATTR_RDONLY, options...)
	if err != nil {
		return err
	}
	v.Shelf, v.undo = shelf.Shelf(beneath.Self(int(top.Fd()))), append(v.undo, top.Close)
	return nil
}

// Close unmounts what OpenView has mounted. No file in it may be open.
func (v *View) Close() (err error) {
	for _, undo := range slices.Backward(v.undo) {
		err = errors.Join(err, undo())
	}
	v.undo = nil
	return err
}
