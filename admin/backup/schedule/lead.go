package schedule

import (
	"context"
	"time"
)

// stopTime is how long a backup that was called off is waited for. One on a share that hangs may never end.
const stopTime = 5 * time.Second

// Lead makes a backup whenever the newest one is old enough, for as long as this peer leads. A change of the settings
// calls off the backup that is being made.
func (s *Scheduler) Lead(ctx context.Context) error {
	if s.cfg.Site == nil {
		return s.follow(ctx, nil)
	}
	return s.cfg.Site.Watch(ctx, s.follow)
}

func (s *Scheduler) follow(ctx context.Context, changed <-chan struct{}) error {
	var running Settings
	stop := func() {}
	for {
		var again <-chan time.Time
		now, err := s.current()
		if err != nil { // Problems tells why. The key that decrypts them may still come
			again = time.After(time.Minute)
		}
		if now.cfg.Settings != running {
			stop()
			running, stop = now.cfg.Settings, now.start(ctx)
		}
		select {
		case <-ctx.Done():
			stop()
			return nil
		case <-changed:
		case <-again:
		}
	}
}

// current returns a scheduler with the settings of this moment; with an error, one that makes no backups.
func (s *Scheduler) current() (_ *Scheduler, err error) {
	cfg := s.cfg
	if cfg.Site != nil {
		cfg.Settings, err = cfg.Site.Settings()
	}
	return New(cfg), err
}

func (s *Scheduler) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() { defer close(done); s.run(ctx) }()
	return func() {
		cancel()
		select {
		case <-done:
		case <-time.After(stopTime):
			s.cfg.Log.Warn("a cancelled backup has not ended yet", "component", "backup", "to", s.cfg.Settings.To)
		}
	}
}
