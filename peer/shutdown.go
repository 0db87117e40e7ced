package peer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/rundigitalplatform/rookery/peer/departure"
	"github.com/rundigitalplatform/rookery/peer/logind"
)

func (p *Peer) newDeparture() *departure.Departure {
	return departure.New(departure.Config{
		Name: p.id.Name(), Client: p.volumes.client, Informers: p.api.Informers(), Agent: p.agent, Alive: p.live.alive,
		Resign: p.store.Resign, Stopping: p.volumes.copier.SetStopping, Log: p.log.With("component", "departure"),
	})
}

// watchShutdown hands the pods over or ends them in order when systemd-logind says that the machine is
// about to stop. Without logind, and while the bus is broken, that is left to [Peer.stop].
func (p *Peer) watchShutdown(ctx context.Context) error {
	err := logind.Run(ctx, logind.Config{
		Connect: func(ctx context.Context) (*dbus.Conn, error) { return dbus.ConnectSystemBus(dbus.WithContext(ctx)) },
		Stopping: func(ctx context.Context, within time.Duration) {
			critical := within / 3 // as kubelet's documentation divides its example
			p.leaving.Begin(ctx, within-critical, critical)
			p.volumes.copier.Flush(ctx) // what is left is done and told when the daemon is stopped
			p.leaving.Finish(ctx)
		},
		CalledOff: p.leaving.CallOff,
		Log:       p.log,
	})
	switch {
	case errors.Is(err, logind.ErrNone):
		p.log.Debug("pods are not ended in order when this machine stops", "reason", err)
	case err != nil:
		p.log.Warn("pods are not ended in order when this machine stops", "err", err)
	}
	<-ctx.Done()
	return nil
}

// systemd gives a daemon that is stopped 20 s in all.
const (
	// flushTime is how long the last copies of volumes may take then.
	flushTime = 12 * time.Second
	// If the machine stops too, pods have these times to end, and all is over after stopTime.
	ordinaryTime, criticalTime, stopTime = 8 * time.Second, 3 * time.Second, 17 * time.Second
)

// endPods hands the pods over or ends them, if they are to end with the daemon. It returns the time that is left for volumes.
func (p *Peer) endPods(ctx context.Context) time.Duration {
	if p.cfg.EndPods != nil {
		if grace, wanted := p.cfg.EndPods(); wanted {
			p.leaving.Begin(ctx, grace, grace)
			return max(flushTime, grace)
		}
	}
	began := time.Now()
	if p.cfg.MachineStops == nil || !p.cfg.MachineStops() {
		return flushTime
	}
	p.leaving.Begin(ctx, ordinaryTime, criticalTime)
	return stopTime - time.Since(began)
}

// stop is the first thing that a peer does when it is told to end: it makes sure that no failover loses what its pods write.
func (p *Peer) stop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, p.endPods(ctx))
	defer cancel()
	p.volumes.copier.SetStopping(true)
	waiting, unsafe := p.volumes.copier.Flush(ctx) // a volume that can leave has a copy with everything: it is in neither list
	p.leaving.Finish(ctx)
	var notice []string
	if len(waiting) > 0 {
		p.log.Info("volumes wait for this peer", "claims", waiting)
		notice = append(notice, fmt.Sprintf("The volumes of %s wait for this peer, so nothing that was written is lost. "+
			"To have them go on elsewhere, start it again and drain it: rookery drain %s --ignore-daemonsets",
			strings.Join(waiting, ", "), p.id.Name()))
	}
	if len(unsafe) > 0 {
		p.log.Warn("it could not be recorded that volumes have to wait for this peer", "claims", unsafe)
		notice = append(notice, fmt.Sprintf("Without a majority it could not be recorded that the volumes of %s have to wait for this peer. "+
			"If the others run without it, they go on from their copies, and the last changes are kept here.", strings.Join(unsafe, ", ")))
	}
	if p.cfg.Stopped != nil && len(notice) > 0 {
		p.cfg.Stopped(strings.Join(notice, "\n"))
	}
}
