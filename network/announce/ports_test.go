package announce

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/sitewire"
)

func TestAPortIsLostOnlyIfItHasWorked(t *testing.T) {
	type spell struct {
		outcome sitewire.Outcome
		peer    string // "": no pod is ready
		lasts   time.Duration
	}
	works := spell{sitewire.Accepted, "h2", time.Minute}
	for name, tt := range map[string]struct {
		spells []spell
		lost   bool
	}{
		"never open":        {[]spell{{sitewire.Silent, "h2", time.Hour}}, false},
		"never used":        {[]spell{{sitewire.Refused, "h2", time.Hour}}, false},
		"a new rule":        {[]spell{works, {sitewire.Silent, "h2", 30 * time.Second}}, true},
		"cured":             {[]spell{works, {sitewire.Silent, "h2", time.Minute}, works}, false},
		"a failover":        {[]spell{works, {sitewire.Silent, "h2", 15 * time.Second}, {sitewire.Silent, "h3", 15 * time.Second}}, false},
		"shut at the other": {[]spell{works, {lasts: time.Minute}, {sitewire.Silent, "h3", 30 * time.Second}}, true},
		"a slow start":      {[]spell{works, {sitewire.Refused, "h2", 2 * time.Minute}}, false},
		"two slow starts":   {[]spell{works, {sitewire.Refused, "h2", time.Minute}, {lasts: 3 * time.Minute}, {sitewire.Refused, "h2", time.Minute}}, false},
		"on loopback now":   {[]spell{works, {sitewire.Refused, "h2", 4 * time.Minute}}, true},
		"opened later":      {[]spell{{sitewire.Silent, "h2", time.Hour}, {sitewire.Accepted, "h2", unusedEvery}, {sitewire.Silent, "h2", time.Minute}}, true},
	} {
		var w portWatch
		now, probes := time.Now(), 0
		for _, s := range tt.spells {
			for end := now.Add(s.lasts); now.Before(end); now = now.Add(probeSoon) {
				var ports []sitewire.Port
				if s.peer != "" {
					ports = w.due(now, []sitewire.Port{{
						Address: netip.MustParseAddrPort("192.0.2.9:80"), Server: sitewire.Server{Peer: s.peer}, Outcome: s.outcome,
					}})
				}
				probes += len(ports)
				w.note(now, ports, nil)
			}
		}
		report := w.report.Load().Ports
		if lost := len(report) > 0 && report[0].Outcome != sitewire.Accepted; lost != tt.lost || len(tt.spells) == 1 && probes > 50 {
			t.Errorf("%s: %+v after %d probes", name, report, probes)
		}
	}
}
