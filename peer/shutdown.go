package peer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/rundigitalplatform/rookery/peer/logind"
)

// watchShutdown ends the pods in order when systemd-logind says that the machine is
// about to stop. Without logind, and while the bus is broken, pods end with the machine.
func (p *Peer) watchShutdown(ctx context.Context) error {
	err := logind.Run(ctx, logind.Config{
		Connect: func(ctx context.Context) (*dbus.Conn, error) { return dbus.ConnectSystemBus(dbus.WithContext(ctx)) },
		Stopping: func(ctx context.Context, within time.Duration) {
			critical := within / 3 // as kubelet's documentation divides its example
			p.volumes.copier.SetStopping(true)
			p.agent.Shutdown(ctx, within-critical, critical)
			p.volumes.copier.Flush(ctx) // what is left is done and told when the daemon is stopped
		},
		CalledOff: func() {
			p.volumes.copier.SetStopping(false)
			p.agent.Resume()
		},
		Log: p.log,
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

// flushTime is how long the last copies of volumes may take when the daemon is stopped. systemd gives it 20 s in all.
const flushTime = 12 * time.Second

// stop is the first thing that a peer does when it is told to end: it makes sure that no failover loses what its pods write.
func (p *Peer) stop(ctx context.Context) {
	p.volumes.copier.SetStopping(true)
	limit := flushTime
	if p.cfg.EndPods != nil {
		if grace, wanted := p.cfg.EndPods(); wanted {
			p.agent.Shutdown(ctx, grace, grace)
			limit = max(limit, grace)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	waiting, unsafe := p.volumes.copier.Flush(ctx)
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
