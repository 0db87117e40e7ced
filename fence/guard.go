package fence

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"
)

// killPause is between two looks at groups that are to be dead: something may be starting there.
const killPause = 100 * time.Millisecond

// Guard is the process that watches over the order in dir when the daemon does not. It returns when there is
// no order any more, or if another guard is there.
func Guard(dir string, log *slog.Logger) error {
	s := System{Dir: dir}
	lock, err := s.lock()
	if err != nil || lock == nil {
		return err
	}
	defer lock.Close()
	dog := &watchdog{}
	if err := Watch(context.Background(), &watched{Machine: s, dog: dog, log: log}, log); err != nil {
		return err // the watchdog runs on, for the next guard
	}
	return dog.disarm()
}

// Watch kills the groups of the machine's order when their time is up, and goes on to do so until it is
// extended. It returns when there is no order any more, or ctx ends. The guard and the daemon both do it, so
// that either may stand still.
func Watch(ctx context.Context, m Machine, log *slog.Logger) error {
	for killed := false; ctx.Err() == nil; {
		o, err := m.Order()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err // the daemon starts another guard
		}
		if o.Until > m.Uptime() {
			killed = false
			if err := m.Sleep(ctx, o.Until); err != nil {
				return err
			}
			continue
		}
		for _, group := range o.Groups {
			left, err := m.Kill(group)
			if left > 0 && !killed {
				log.Warn("the lease of this peer has expired: pods that must not run twice are killed", "group", group)
			}
			if err != nil {
				log.Error("kill pods", "group", group, "err", err)
			}
		}
		killed = true
		if err := m.Sleep(ctx, m.Uptime()+killPause); err != nil {
			return err
		}
	}
	return nil
}
