package system

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Linux is the machine that this program runs on.
type Linux struct{}

// Boot implements System.
func (Linux) Boot() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // /proc may hide it
	return strings.TrimSpace(string(id))
}

// Uptime implements System. The time that the machine slept counts.
func (Linux) Uptime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic("the clock cannot be read: " + err.Error()) // it is there since Linux 2.6.39
	}
	return time.Duration(t.Nano())
}

// WatchClock implements System by TFD_TIMER_CANCEL_ON_SET of timerfd_create(2). It costs nothing meanwhile.
func (Linux) WatchClock(ctx context.Context, set func()) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_REALTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return fmt.Errorf("create timer: %w", err)
	}
	timer := os.NewFile(uintptr(fd), "timerfd")
	defer timer.Close()
	defer context.AfterFunc(ctx, func() { _ = timer.SetReadDeadline(time.Now()) })() // not closed: fd may be about to be used
	never := unix.ItimerSpec{Value: unix.NsecToTimespec(math.MaxInt64)}
	for buf := make([]byte, 8); ; set() {
		if err := unix.TimerfdSettime(fd, unix.TFD_TIMER_ABSTIME|unix.TFD_TIMER_CANCEL_ON_SET, &never, nil); err != nil && !errors.Is(err, unix.ECANCELED) {
			return fmt.Errorf("set timer: %w", err)
		}
		if _, err := timer.Read(buf); ctx.Err() != nil {
			return nil
		} else if err != nil && !errors.Is(err, unix.ECANCELED) {
			return fmt.Errorf("wait for timer: %w", err)
		}
	}
}

// Size implements System. The memory is 0 if /proc does not tell.
func (Linux) Size() (cpus int, memory int64) {
	info, _ := os.ReadFile("/proc/meminfo")
	for line := range strings.Lines(string(info)) {
		if fields := strings.Fields(line); len(fields) >= 2 && fields[0] == "MemTotal:" {
			kib, _ := strconv.ParseInt(fields[1], 10, 64)
			return runtime.NumCPU(), kib << 10
		}
	}
	return runtime.NumCPU(), 0
}

// Space implements System.
func (Linux) Space(dir string) (Space, error) {
	for {
		var fs unix.Statfs_t
		err := unix.Statfs(dir, &fs)
		if err == nil {
			return Space{Size: int64(fs.Blocks) * int64(fs.Bsize), Free: int64(fs.Bavail) * int64(fs.Bsize)}, nil
		}
		if !errors.Is(err, unix.ENOENT) || dir == filepath.Dir(dir) {
			return Space{}, fmt.Errorf("statfs %s: %w", dir, err)
		}
		dir = filepath.Dir(dir)
	}
}
