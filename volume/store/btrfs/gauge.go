package btrfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// gauge says what can be written to a pool. What statfs says is late: it does not know what was
// written to memory only, and the room for that must be there already.
type gauge struct {
	top string
	// Counters in sysfs. They stay open, because they are read several times a second for as long as the daemon runs.
	data, metadata counters
}

// counters are of the groups of blocks of one kind.
type counters struct{ total, used, reserved, mayUse, pinned *os.File }

type fsInfo struct {
	_    [2]uint64
	fsID [16]byte
	_    [1024 - 32]byte
}

// sysfs is where the kernel tells of the file system of a directory.
func sysfs(top string) (string, error) {
	var info fsInfo
	if err := at(top, func(f *os.File) error { return ioctl(f, ioFSInfo, &info) }); err != nil {
		return "", fmt.Errorf("look at the file system of %s: %w", top, err)
	}
	id := info.fsID
	return fmt.Sprintf("/sys/fs/btrfs/%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]), nil
}

func openGauge(top string) (*gauge, error) {
	dir, err := sysfs(top)
	if err != nil {
		return nil, err
	}
	g, groups := &gauge{top: top}, filepath.Join(dir, "allocation")
	if err := errors.Join(g.data.open(filepath.Join(groups, "data")), g.metadata.open(filepath.Join(groups, "metadata"))); err != nil {
		g.close()
		return nil, err
	}
	return g, nil
}

func (g *gauge) close() {
	for _, c := range []counters{g.data, g.metadata} {
		for _, f := range []*os.File{c.total, c.used, c.reserved, c.mayUse, c.pinned} {
			_ = f.Close() // it was only read, or never opened
		}
	}
}

func (g *gauge) room() (room, error) {
	var device deviceInfo
	err := at(g.top, func(f *os.File) (err error) { device, err = deviceOf(f); return err })
	if err != nil {
		return room{}, fmt.Errorf("look at the device of %s: %w", g.top, err)
	}
	data, _, err := g.data.free()
	if err != nil {
		return room{}, err
	}
	metadata, pinned, err := g.metadata.free()
	left := int64(device.size - device.used)
	groups, unread := readCounter(g.data.total)
	return room{
		data: data + left, metadata: metadata + left/2, log: metadata - pinned, pinned: pinned, // two copies of metadata
		size: int64(device.size), chunks: int64(device.used), capacity: groups + left,
	}, errors.Join(err, unread)
}

func (c *counters) open(dir string) error {
	for name, f := range map[string]**os.File{"total_bytes": &c.total, "bytes_used": &c.used, "bytes_reserved": &c.reserved, "bytes_may_use": &c.mayUse, "bytes_pinned": &c.pinned} {
		var err error
		if *f, err = os.Open(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// free is what can be written to the groups, and what of that is pinned until the next commit.
func (c *counters) free() (free, pinned int64, err error) {
	var n [5]int64
	for i, f := range []*os.File{c.total, c.used, c.reserved, c.mayUse, c.pinned} {
		if n[i], err = readCounter(f); err != nil {
			return 0, 0, err
		}
	}
	return n[0] - n[1] - n[2] - n[3], n[4], nil
}

func readCounter(f *os.File) (int64, error) {
	var text [32]byte
	size, _ := f.ReadAt(text[:], 0) // io.EOF always; what else there is gives no number
	n, err := strconv.ParseInt(strings.TrimSpace(string(text[:size])), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", f.Name(), err)
	}
	return n, nil
}
