package disk

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

const (
	// sleepsAfter is the shortest rest after which a hard disk is taken to have spun down.
	sleepsAfter = time.Minute
	// cachesFor is how long a disk that spins up may still complete requests, from its cache.
	cachesFor = 10 * time.Second
	loopMajor = 7
)

// queue is the requests of a block device: reads, then writes. The kernel counts a waiting discard as a write.
type queue [2]struct {
	waiting bool
	done    string // how many have completed
}

// device tells a block device that hangs from one that is only busy.
type device struct {
	number uint64 // of the file system
	dir    string // in sysfs; "": the file system has no block device
	last   queue
	// When it was last seen to complete a request, to have any, and to have one after a rest.
	worked, used, woke time.Time
}

// read is zero for a device that is gone.
func (d *device) read(root fs.FS) (q queue) {
	const reads, writes, inFlight, discards = 0, 4, 8, 11 // Documentation/block/stat.rst
	stat := fields(root, d.dir+"/stat")
	if len(stat) <= discards {
		return q
	}
	q[0].done, q[1].done = stat[reads], stat[writes]+" "+stat[discards]
	if stat[inFlight] == "0" {
		return q
	}
	if waiting := fields(root, d.dir+"/inflight"); len(waiting) == len(q) {
		q[0].waiting, q[1].waiting = waiting[0] != "0", waiting[1] != "0"
	}
	return q
}

// stuck tells whether writes have waited since the last look and none has completed, or reads and nothing has.
func (d *device) stuck(now queue) bool {
	last, at := d.last, time.Now()
	d.last = now
	if now[0].done != last[0].done || now[1].done != last[1].done {
		d.worked = at
	}
	if now != last || now[0].waiting || now[1].waiting {
		if !d.used.IsZero() && at.Sub(d.used) > sleepsAfter {
			d.woke = at
		}
		d.used = at
	}
	return now[1].waiting && now[1] == last[1] || now[0].waiting && now == last
}

// spinsUp tells whether it is a hard disk that has done next to nothing since a rest.
func (d *device) spinsUp(root fs.FS) bool {
	if d.worked.Sub(d.woke) > cachesFor {
		return false
	}
	// A partition has no queue of its own. Its disk is the parent of where its link leads.
	target, _ := fs.ReadLink(root, d.dir)
	return slices.ContainsFunc([]string{d.dir, path.Join(path.Dir(d.dir), target, "..")}, func(dir string) bool {
		return slices.Contains(fields(root, dir+"/queue/rotational"), "1")
	})
}

// devices are those below the places of one probe. Its methods touch no disk, and may be called concurrently.
type devices struct {
	root fs.FS // with sys and proc

	mu  sync.Mutex
	all map[string]*device // by the path of the place
}

// add makes the device of a file known. number is its st_dev.
func (s *devices) add(file string, number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := s.all[file]; d != nil && d.number == number {
		return
	}
	d := &device{number: number}
	if s.all[file] = d; unix.Major(number) == 0 {
		number = belowBtrfs(file)
	}
	if number != 0 {
		d.dir = fmt.Sprintf("sys/dev/block/%d:%d", unix.Major(number), unix.Minor(number))
	}
}

// belowBtrfs is the device from which the btrfs of a file was mounted. It is 0 for other file systems, and for an
// image, whose loop device only mirrors the disk that holds it.
func belowBtrfs(file string) uint64 {
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return !strings.HasPrefix(file+"/", strings.TrimSuffix(m.Mountpoint, "/")+"/"), false
	})
	if err != nil || len(mounts) == 0 {
		return 0
	}
	m := slices.MaxFunc(mounts, func(a, b *mountinfo.Info) int { return len(a.Mountpoint) - len(b.Mountpoint) })
	var st unix.Stat_t
	if m.FSType != "btrfs" || unix.Stat(m.Source, &st) != nil || unix.Major(uint64(st.Rdev)) == loopMajor {
		return 0
	}
	return uint64(st.Rdev)
}

// look returns the devices that are stuck, and whether the state of any is known.
func (s *devices) look() (stuck []device, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.all {
		if d.dir == "" {
			continue
		}
		now := d.read(s.root)
		if known = known || now != (queue{}); d.stuck(now) {
			stuck = append(stuck, *d)
		}
	}
	return stuck, known
}

// excuse is why a disk that does not answer may be well all the same; "": there is no sign of that.
func (s *devices) excuse() string {
	switch stuck, known := s.look(); {
	case !known:
		return ""
	case len(stuck) == 0:
		return "is frozen for a snapshot, or very busy"
	case !slices.ContainsFunc(stuck, func(d device) bool { return !d.spinsUp(s.root) }):
		return "is spinning up"
	case trimming(s.root):
		return "is being trimmed"
	}
	return ""
}

// trimming tells whether fstrim runs. Nothing else tells a single long discard from a write that hangs.
func trimming(root fs.FS) bool {
	processes, _ := fs.Glob(root, "proc/[0-9]*") // only a bad pattern is an error
	return slices.ContainsFunc(processes, func(dir string) bool { return slices.Contains(fields(root, dir+"/comm"), "fstrim") })
}

// fields are the words in a file of the kernel; none if its device or process is gone.
func fields(root fs.FS, name string) []string {
	text, _ := fs.ReadFile(root, name)
	return strings.Fields(string(text))
}
