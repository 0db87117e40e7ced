package node

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/docker/go-units"

	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/du"
)

// While a disk is low, what takes its room is measured every surveyAgain, and sooner when a quarter of what was free
// has gone or come. That takes a twentieth of the time at most.
const surveyAgain = 10 * time.Minute

// roomWatch warns early of a disk with little room left, and says what takes it. With enough room it measures nothing.
type roomWatch struct {
	a          *Agent
	thresholds []eviction.Threshold

	mu        sync.Mutex
	low       []lowDisk
	taken     *taken // nil: not measured yet
	measuring bool
	began     time.Time     // the last measurement
	took      time.Duration // how long it did
	free      int64         // bytes, on the low disks at that time
}

// lowDisk is a file system with little room. It may have the data directory, Podman's storage, or both.
type lowDisk struct {
	id, dir       string
	data, store   bool
	bytes, inodes eviction.Observation
	ofInodes      bool // it has enough bytes
}

// taken is what Rookery has on the disks.
type taken struct {
	images  int64 // shared layers count once for each image
	volumes runtime.Space
	pods    map[string]eviction.Usage // by name
}

// note takes in an observation, and begins a measurement if one is due. It does not block on a disk.
func (r *roomWatch) note(ctx context.Context, seen eviction.Observations) {
	low, free := r.lowDisks(seen), int64(0)
	for _, d := range low {
		free += d.bytes.Available
	}
	r.mu.Lock()
	if r.low = low; len(low) == 0 {
		r.taken = nil
	}
	since := time.Since(r.began)
	due := r.taken == nil || since > surveyAgain || max(free-r.free, r.free-free) > r.free/4
	due = due && len(low) > 0 && !r.measuring && since >= max(measureAgain, measureShare*r.took)
	if due {
		r.measuring, r.began, r.free = true, time.Now(), free
	}
	r.mu.Unlock()
	if !due {
		return
	}
	r.a.spawn(func() {
		t := r.measure(ctx)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.taken, r.measuring, r.took = t, false, time.Since(r.began)
	})
}

func (r *roomWatch) lowDisks(seen eviction.Observations) (low []lowDisk) {
	add := func(d lowDisk, bytes, inodes eviction.Signal) {
		d.bytes, d.inodes = seen[bytes], seen[inodes]
		if d.ofInodes = !eviction.Low(r.thresholds, bytes, d.bytes); !d.ofInodes || eviction.Low(r.thresholds, inodes, d.inodes) {
			low = append(low, d)
		}
	}
	dir, store := cmp.Or(r.a.cfg.DataDir, r.a.cfg.Dir), r.a.node.store()
	add(lowDisk{id: "room", dir: dir, data: true}, eviction.NodeFSAvailable, eviction.NodeFSInodesFree)
	add(lowDisk{id: "room-for-images", dir: store, store: true}, eviction.ImageFSAvailable, eviction.ImageFSInodesFree)
	if len(low) == 0 || !sameDisk(r.a.cfg.Dir, store) {
		return low
	}
	low[0].id, low[0].dir, low[0].data, low[0].store = "room", dir, true, true
	return low[:1]
}

// measure leaves out what it cannot read, which then counts as other files.
func (r *roomWatch) measure(ctx context.Context) *taken {
	t := &taken{pods: map[string]eviction.Usage{}}
	failed := func(what string, err error) {
		if err != nil && ctx.Err() == nil {
			r.a.log.Warn("measure what takes the disk", "what", what, "err", err)
		}
	}
	for _, image := range r.a.images.List() {
		t.images += image.Size
	}
	if dir := filepath.Join(r.a.cfg.DataDir, "volumes"); r.a.cfg.DataDir != "" && sameDisk(dir, r.a.cfg.Dir) {
		var err error
		t.volumes, err = du.Of(ctx, dir)
		failed(dir, err)
	}
	for w, snap := range r.a.snapshots() {
		if snap.active() {
			u, err := snap.meter().usage(ctx, true)
			failed(w.name, err)
			t.pods[w.name] = u
		}
	}
	return t
}

// describe says what takes a disk's bytes, or its inodes if those are short.
func (t *taken) describe(d lowDisk) string {
	amount := func(s runtime.Space) int64 { return s.Bytes }
	size := func(n int64) string { return units.BytesSize(float64(n)) }
	other, text := d.bytes.Capacity-d.bytes.Available, ""
	if d.ofInodes {
		amount, size = func(s runtime.Space) int64 { return s.Inodes }, func(n int64) string { return fmt.Sprint(n) }
		other = d.inodes.Capacity - d.inodes.Available
	}
	part := func(name string, n int64, note string) {
		other, text = other-n, text+fmt.Sprintf("%s %s%s, ", name, size(n), note)
	}
	if d.store && !d.ofInodes {
		part("images", t.images, "")
	}
	var all, most int64
	largest := ""
	for name, u := range t.pods {
		var n int64
		if d.store {
			n += amount(u.Layers)
		}
		if d.data {
			n += amount(u.Volumes)
		}
		if all += n; n > most {
			most, largest = n, fmt.Sprintf(" (pod %s has %s)", name, size(n))
		}
	}
	part("containers' layers and logs", all, largest)
	if d.data {
		part("volumes", amount(t.volumes), "")
	}
	return text + "other files " + size(max(other, 0))
}

// RoomFaults calls report for each disk of this peer that has little room left. id stays the same while that lasts.
// It answers from memory.
func (a *Agent) RoomFaults(report func(id, what, do string)) {
	r := a.pressure.room
	r.mu.Lock()
	low, t := r.low, r.taken
	r.mu.Unlock()
	for _, d := range low {
		left := fmt.Sprintf("%s of %s", units.BytesSize(float64(d.bytes.Available)), units.BytesSize(float64(d.bytes.Capacity)))
		du := "du -xh --max-depth=2"
		if d.ofInodes {
			left, du = fmt.Sprintf("%d of %d inodes", d.inodes.Available, d.inodes.Capacity), "du -x --inodes --max-depth=2"
		}
		what := fmt.Sprintf("peer %s is running out of disk space: %s are free under %s", a.cfg.Name, left, d.dir)
		if t != nil {
			what += ". In use: " + t.describe(d)
		}
		report(d.id, what, fmt.Sprintf("delete files on %s, or enlarge the disk. `rookery volumes` lists the volumes, "+
			"and `%s` on its mount point the other files. A volume's deleted files stay on the disk for as long as "+
			"one of `rookery get checkpoints,volumesnapshots -A` has them", a.cfg.Name, du))
	}
}
