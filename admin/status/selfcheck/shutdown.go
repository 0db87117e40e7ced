package selfcheck

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/configs"
)

// shutdownDelay reports that logind would not wait for the grace period of one of this peer's pods.
func (c *Checker) shutdownDelay() []adminwire.Problem {
	if c.cfg.ShutdownDelay == nil {
		return nil
	}
	delay, longest := c.cfg.ShutdownDelay(), time.Duration(0)
	pods, _ := c.cfg.Pods.List(labels.Everything()) // a cache has no errors
	for _, pod := range pods {
		if seconds := pod.Spec.TerminationGracePeriodSeconds; pod.Spec.NodeName == c.cfg.Self && seconds != nil {
			longest = max(longest, time.Duration(min(*seconds, int64(configs.MaxGrace.Seconds())))*time.Second)
		}
	}
	if delay == 0 || delay >= longest {
		return nil
	}
	return []adminwire.Problem{c.problem("shutdown", adminwire.Remark,
		fmt.Sprintf("systemd delays a reboot for %s, but pods may need %s to stop", delay, longest),
		fmt.Sprintf("write [Login] and InhibitDelayMaxSec=%.0f into /etc/systemd/logind.conf.d/zz-rookery.conf there, "+
			"then run `systemctl kill -s HUP systemd-logind` and `systemctl restart rookery`", configs.ShutdownDelay.Seconds()))}
}
