package machine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/configs"
	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/peer/power/logind"
)

// A Raspberry Pi 4.
const cpus, memory = 4, 4 << 30

// systemOf implements peer.System.
type systemOf struct {
	kernel    *kernel
	disk      *Disk
	inhibitor atomic.Pointer[logind.Config]
}

func (s *systemOf) Boot() string                       { return s.kernel.id }
func (s *systemOf) Uptime() time.Duration              { return s.kernel.clock.Uptime() }
func (s *systemOf) Size() (int, int64)                 { return cpus, memory }
func (s *systemOf) Space(string) (system.Space, error) { return s.disk.space(), nil }

// WatchClock never calls: nobody sets the time of day.
func (s *systemOf) WatchClock(ctx context.Context, _ func()) error {
	<-ctx.Done()
	return nil
}

// Alarm never calls either: containers take no memory.
func (s *systemOf) Alarm(ctx context.Context, _ func()) error {
	<-ctx.Done()
	return nil
}

func (s *systemOf) Observe(_, _ string) (eviction.Observations, error) {
	space := s.disk.space()
	disk := eviction.Observation{Available: space.Free, Capacity: space.Size}
	return eviction.Observations{
		eviction.MemoryAvailable: {Available: memory / 2, Capacity: memory},
		eviction.NodeFSAvailable: disk, eviction.ImageFSAvailable: disk,
	}, nil
}

func (s *systemOf) WatchShutdown(ctx context.Context, cfg logind.Config) error {
	s.inhibitor.Store(&cfg)
	<-ctx.Done()
	return nil
}

// AnnounceShutdown tells the daemon that the machine is about to stop, and waits for it as logind does.
func (p *Process) AnnounceShutdown(ctx context.Context) {
	if inhibitor := p.system.inhibitor.Load(); inhibitor != nil {
		ctx, cancel := context.WithTimeout(ctx, configs.ShutdownDelay)
		defer cancel()
		inhibitor.Stopping(ctx)
	}
}
