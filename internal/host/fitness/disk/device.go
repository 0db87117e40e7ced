package disk

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// queue is the requests of a block device: reads, then writes.
type queue [2]struct {
	waiting bool
	done    string // how many have completed
}

// queueOf is zero for a device that is idle, and for a file system that has no block device of its own.
func queueOf(dev uint64) (q queue) {
	fields := func(name string) []string {
		text, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/%s", unix.Major(dev), unix.Minor(dev), name))
		return strings.Fields(string(text))
	}
	if unix.Major(dev) == 0 {
		return q
	}
	waiting := fields("inflight")
	if len(waiting) != len(q) || waiting[0] == "0" && waiting[1] == "0" {
		return q
	}
	if stat := fields("stat"); len(stat) >= 8 { // four fields for reads, four for writes
		for i := range q {
			q[i].waiting, q[i].done = waiting[i] != "0", stat[4*i]
		}
	}
	return q
}

// device tells a block device that hangs from one that is only busy.
type device struct{ last queue }

// stuck tells whether writes have waited since the last look and none has completed, or reads and nothing has.
func (d *device) stuck(now queue) bool {
	last := d.last
	d.last = now
	return now[1].waiting && now[1] == last[1] || now[0].waiting && now == last
}
