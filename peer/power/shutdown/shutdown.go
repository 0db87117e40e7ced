// Package shutdown is what a peer does first when its daemon or its machine stops: it has its pods handed over or
// ended, and makes sure that no failover loses what they wrote. It sets the order and divides the time; package
// departure moves the pods, and package copies the data.
package shutdown

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/configs"
	"github.com/rundigitalplatform/rookery/peer/power/logind"
)

// Pods leave this peer. Package departure has them.
type Pods interface {
	Begin(ctx context.Context, ordinary, critical time.Duration)
	Finish(ctx context.Context)
	CallOff()
}

// Copies are the replicated volumes of this peer. Package copies has them.
type Copies interface {
	SetStopping(bool)
	Flush(ctx context.Context) (waiting, unsafe []string)
}

// Config is what a [Sequence] needs.
type Config struct {
	Self   string
	Pods   Pods
	Copies Copies
	// SetStopping is told first that a stop begins, and may take a moment to hand over; or that it is called off. It may
	// be nil.
	SetStopping func(context.Context, bool)
	// Departed ends the volumes' other writers when the pods have ended; it may be nil.
	Departed func(context.Context)
	// MachineStops, EndPods and Stopped are as in peer.Config, and may be nil.
	MachineStops func() bool
	EndPods      func() (grace time.Duration, wanted bool)
	Stopped      func(notice string)
	// Logind tells when the machine is about to stop; nil: [logind.RunOnSystemBus].
	Logind func(context.Context, logind.Config) error
	Log    *slog.Logger
}

// Sequence is the steps of a peer's shutdown.
type Sequence struct {
	cfg                Config
	stopped, departing atomic.Bool
	powersOff          atomic.Bool
	logindDelay        atomic.Int64  // a time.Duration
	turn               chan struct{} // a lock, which makes Stop wait for the steps that logind's announcement has begun
}

// LogindDelay returns how long logind delays a shutdown at most. It is zero without logind.
func (s *Sequence) LogindDelay() time.Duration { return time.Duration(s.logindDelay.Load()) }

// LeavesPods tells whether [Sequence.Stop] was called, and the pods run on for the next daemon.
func (s *Sequence) LeavesPods() bool { return s.stopped.Load() && !s.departing.Load() }

// Begun tells whether the daemon or its machine is stopping.
func (s *Sequence) Begun() bool { return s.stopped.Load() || s.departing.Load() }

// PowersOff tells whether the pods end because the machine stops.
func (s *Sequence) PowersOff() bool { return s.powersOff.Load() }

func (s *Sequence) depart(ctx context.Context, ordinary, critical time.Duration) {
	s.departing.Store(true)
	s.cfg.Pods.Begin(ctx, ordinary, critical)
	if s.cfg.Departed != nil {
		s.cfg.Departed(ctx)
	}
}

// New returns a sequence that has not begun.
func New(cfg Config) *Sequence {
	if cfg.SetStopping == nil {
		cfg.SetStopping = func(context.Context, bool) {}
	}
	if cfg.Logind == nil {
		cfg.Logind = logind.RunOnSystemBus
	}
	return &Sequence{cfg: cfg, turn: make(chan struct{}, 1)}
}

// WatchLogind hands the pods over or ends them in order when systemd-logind says that the machine is
// about to stop. Without logind, and while the bus is broken, that is left to [Sequence.Stop]. If logind stops
// waiting too early, the pods keep their grace periods, and Stop waits for them.
func (s *Sequence) WatchLogind(ctx context.Context) error {
	err := s.cfg.Logind(ctx, logind.Config{
		Delays: func(most time.Duration) { s.logindDelay.Store(int64(most)) },
		Stopping: func(ctx context.Context) {
			s.turn <- struct{}{}
			defer func() { <-s.turn }()
			s.cfg.SetStopping(ctx, true)
			s.powersOff.Store(true)
			s.depart(ctx, configs.MaxGrace, criticalGrace)
			ctx, cancel := context.WithTimeout(ctx, flushTime)
			defer cancel()
			s.cfg.Copies.Flush(ctx) // what is left is done and told when the daemon is stopped
			s.cfg.Pods.Finish(ctx)
		},
		CalledOff: func() {
			s.departing.Store(false)
			s.powersOff.Store(false)
			s.cfg.SetStopping(ctx, s.stopped.Load())
			s.cfg.Pods.CallOff()
		},
		Log: s.cfg.Log,
	})
	switch {
	case errors.Is(err, logind.ErrNone):
		s.cfg.Log.Debug("pods are not ended in order when this machine stops", "reason", err)
	case err != nil:
		s.cfg.Log.Warn("pods are not ended in order when this machine stops", "err", err)
	}
	<-ctx.Done()
	return nil
}

const (
	// criticalGrace is the grace period of critical pods, which stop after the others have had [configs.MaxGrace].
	criticalGrace = 30 * time.Second
	// The last copies of volumes may take flushTime, or lastFlushTime before the machine goes off.
	flushTime, lastFlushTime = 12 * time.Second, 17 * time.Second
)

// endPods hands the pods over or ends them, if they are to end with the daemon. It returns the time that is left for
// volumes.
func (s *Sequence) endPods(ctx context.Context, machineStops bool) time.Duration {
	if s.cfg.EndPods != nil {
		if grace, wanted := s.cfg.EndPods(); wanted {
			s.depart(ctx, grace, grace)
			return max(flushTime, grace)
		}
	}
	if !machineStops {
		return flushTime
	}
	s.powersOff.Store(true)
	s.depart(ctx, configs.MaxGrace, criticalGrace)
	return lastFlushTime
}

// Stop is the first thing that a peer does when it is told to end: it makes sure that no failover loses what its pods
// write.
func (s *Sequence) Stop(ctx context.Context) {
	machineStops := s.cfg.MachineStops != nil && s.cfg.MachineStops() // first, since it extends systemd's timeout
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	s.cfg.SetStopping(ctx, true)
	ctx, cancel := context.WithTimeout(ctx, s.endPods(ctx, machineStops))
	defer cancel()
	s.stopped.Store(true)
	s.cfg.Copies.SetStopping(true)
	// A volume that can leave has a copy with everything: it is in neither list.
	waiting, unsafe := s.cfg.Copies.Flush(ctx)
	s.cfg.Pods.Finish(ctx)
	var notice []string
	if len(waiting) > 0 {
		s.cfg.Log.Info("volumes wait for this peer", "claims", waiting)
		notice = append(notice, fmt.Sprintf("The volumes of %s wait for this peer, so nothing that was written is lost. "+
			"To move them to another peer, start it again and drain it: "+
			"rookery drain %s --ignore-daemonsets --delete-emptydir-data",
			strings.Join(waiting, ", "), s.cfg.Self))
	}
	if len(unsafe) > 0 {
		s.cfg.Log.Warn("it could not be recorded that volumes have to wait for this peer", "claims", unsafe)
		notice = append(notice,
			fmt.Sprintf("Without a majority it could not be recorded that the volumes of %s have to wait for this peer. "+
				"If the others run without it, the volumes fail over to their copies, and the last changes are kept here.",
				strings.Join(unsafe, ", ")))
	}
	if s.cfg.Stopped != nil && len(notice) > 0 {
		s.cfg.Stopped(strings.Join(notice, "\n"))
	}
}
