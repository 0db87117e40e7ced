package node

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/tick"
)

// resolvConfEvery is how often the machine's resolv.conf is read: as often as the cluster DNS does.
const resolvConfEvery = 5 * time.Second

// machineResolvConf prefers systemd-resolved's own file, which names the real servers. The other one then names a
// loopback address that no pod reaches.
func machineResolvConf() []byte {
	return hostFile("/run/systemd/resolve/resolv.conf", "/etc/resolv.conf")
}

// followResolvConf passes the machine's new name servers and search domains on to running pods.
func (a *Agent) followResolvConf(ctx context.Context) {
	for failed := false; ctx.Err() == nil; backoff.Sleep(ctx, tick.Next(resolvConfEvery)) {
		err := a.mounts.FollowResolvConf(machineResolvConf())
		if err != nil && !failed {
			a.log.Warn("pass the machine's resolv.conf on to pods", "err", err)
		}
		failed = err != nil
	}
}
