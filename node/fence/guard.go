package fence

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// stopAgain is between two looks at groups that are to be stopped: something may be starting there.
	stopAgain = 100 * time.Millisecond
	// readAgain is the longest that an order goes unread. An ordinary lease shortens that of a restart.
	readAgain = Time / 2
)

// Guard is the process that watches over the order in dir when the daemon does not. It returns when there is
// no order any more, or if another guard is there.
func Guard(dir string, log *slog.Logger) error {
	s := System{Dir: dir}
	lock, err := s.lock()
	if err != nil || lock == nil {
		return err
	}
	defer lock.Close()
	endOtherGuards(dir, log)
	folders, err := newFolderGuard(s)
	if err != nil {
		log.Error("what the guard before has paused is not known", "err", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var pausing sync.WaitGroup
	defer func() { cancel(); pausing.Wait() }()
	pausing.Go(func() { folders.run(ctx, log) })
	dog := &watchdog{}
	if err := Watch(ctx, &watched{Machine: s, dog: dog, log: log}, log); err != nil {
		return err // the watchdog runs on, for the next guard
	}
	return dog.disarm()
}

// endOtherGuards ends the guard of an earlier version, which pauses no folders, or kills the pods that this one pauses.
func endOtherGuards(dir string, log *slog.Logger) {
	commands, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, path := range commands {
		command, _ := os.ReadFile(path) // it may have ended
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		if _, args, _ := strings.Cut(string(command), "\x00"); err != nil || pid == os.Getpid() || args != "guard\x00"+dir+"\x00" {
			continue
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			log.Warn("an earlier guard runs on, and kills pods where they could be paused", "pid", pid, "err", err)
		}
	}
}

// Watch stops the groups of the machine's order when their time is up, and goes on to do so until it is
// extended. It returns when there is no order any more, or ctx ends. The guard and the daemon both do it, so
// that either may stand still.
func Watch(ctx context.Context, m Machine, log *slog.Logger) error {
	for stopped := false; ctx.Err() == nil; {
		o, err := m.Order()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err // the daemon starts another guard
		}
		now := m.Uptime()
		wake, expired := min(o.Until, now+readAgain), now >= o.Until
		if expired {
			if err := errors.Join(stop(m, o), undoLatePause(m, o)); err != nil {
				log.Error("stop pods", "err", err)
			}
			if !stopped && len(o.Groups) > 0 {
				log.Warn("the lease of this peer has expired: pods that must not run twice are stopped",
					"paused", len(o.Pausable), "killed", len(o.Groups)-len(o.Pausable))
			}
			wake = m.Uptime() + stopAgain
		}
		stopped = expired
		if err := m.Sleep(ctx, wake); err != nil {
			return err
		}
	}
	return nil
}

// stop pauses the groups of an order, and kills those that may not or cannot be paused. It takes all off their LANs.
func stop(m Machine, o Order) (err error) {
	for _, group := range o.Groups {
		err = errors.Join(err, unplug(m, o, group)) // first: its processes lead to its network
		if o.Pausable[group] == "" || m.Pause(group) != nil {
			_, unkilled := m.Kill(group)
			err = errors.Join(err, unkilled)
		}
	}
	return err
}

// undoLatePause ends the pause of groups that have left the order while they were being paused by an earlier one. Nobody
// else would. With version 1 of control groups, a process that was killed meanwhile could then never end.
func undoLatePause(m Machine, earlier Order) error {
	if len(earlier.Pausable) == 0 {
		return nil
	}
	o, err := m.Order()
	if errors.Is(err, fs.ErrNotExist) {
		o, err = Order{Until: earlier.Until}, nil
	} else if err != nil {
		return err
	}
	for group := range earlier.Pausable {
		switch {
		case o.Pausable[group] != "":
		case m.Uptime() < o.Until:
			err = errors.Join(err, m.Resume(group, o.Until))
		default:
			_, unkilled := m.Kill(group)
			err = errors.Join(err, unkilled)
		}
	}
	return err
}
