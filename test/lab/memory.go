package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// The kernel's figures are those of the whole machine, so a host gets its own mounted over them, as with LXCFS.
const (
	showExhausted = `cd "$0"
sed -E 's/^(MemFree|MemAvailable|Buffers|Cached|SwapFree|(Ina|A)ctive\(file\)):.*/\1: 4096 kB/' /proc/meminfo >meminfo
printf '%s avg10=80.00 avg60=80.00 avg300=80.00 total=999999999999\n' some full >pressure
mount --bind meminfo /proc/meminfo
[ ! -e /proc/pressure/memory ] || mount --bind pressure /proc/pressure/memory`
	showReal = `for f in /proc/meminfo /proc/pressure/memory; do ! grep -q " $f " /proc/mounts || umount -l $f; done
`
)

// SetMemory exhausts the memory of a peer in a fragile lab, or cures that.
//
//   - Exhausted: /proc/meminfo shows 4 MiB available, and /proc/pressure/memory 80 %. The daemon, its helpers and Podman
//     are limited to their working set: for more they lose their cache, and then one is killed. Containers have no
//     limit, nor has a host that boots a system. A crash of the host ends all this.
//   - OK: if the OOM killer has ever struck in the host, that takes a power cycle.
func (l *Lab) SetMemory(ctx context.Context, host string, to State) error {
	if err := l.fragile(host); err != nil {
		return err
	}
	script, known := map[State]string{Exhausted: showReal + showExhausted, OK: showReal}[to]
	if !known {
		return fmt.Errorf("memory can be exhausted or ok, not %q", to)
	}
	if _, err := l.Run(ctx, host, "sh", "-ec", script, l.path(host, "run")); err != nil || l.MemoryGroups == "" {
		return err
	}
	limit, _, _ := l.memoryFiles(host)
	if to == Exhausted {
		return poll.Retry(ctx, 10*time.Second, 100*time.Millisecond, func() error { // version 1 refuses it if they have grown
			bytes, err := workingSet(map[string]bool{l.memoryGroup(host): true})
			if err != nil {
				return err
			}
			return os.WriteFile(limit, fmt.Append(nil, bytes), 0)
		})
	}
	if err := l.liftMemoryLimit(host); err != nil {
		return err
	}
	if kills, err := l.OOMKills(host); err != nil || kills == 0 {
		return err
	}
	return l.powerCycle(ctx, host)
}

// OOMKills is how many processes of a host the kernel has killed for its limit.
func (l *Lab) OOMKills(host string) (int64, error) {
	_, _, events := l.memoryFiles(host)
	return counter(events, "oom_kill ")
}

// memoryFiles are the file of a host's limit, the word for none, and the file that counts OOM kills.
func (l *Lab) memoryFiles(host string) (limit, none, events string) {
	dir := l.memoryGroup(host)
	if strings.HasPrefix(dir, cgroupRoot+"/memory/") {
		return filepath.Join(dir, "memory.limit_in_bytes"), "-1", filepath.Join(dir, "memory.oom_control")
	}
	return filepath.Join(dir, "memory.max"), "max", filepath.Join(dir, "memory.events")
}

func (l *Lab) liftMemoryLimit(host string) error {
	limit, none, _ := l.memoryFiles(host)
	if _, err := os.Stat(limit); l.MemoryGroups == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return os.WriteFile(limit, []byte(none), 0)
}
