package sim

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

func TestAnUpgradeAcrossTooManyVersions(t *testing.T) {
	Run(t, 3, func(s *Site) {
		restart := func(version string, peers ...*Peer) {
			for _, p := range peers {
				p.Stop()
			}
			for _, p := range peers {
				p.Version = version
				p.Start()
			}
			time.Sleep(time.Minute)
		}
		h1, h2 := s.Peer("h1"), s.Peer("h2")
		restart("0.4.0", s.Peers...)

		restart("0.6.0", h1)
		if !h1.daemon.refused.Load() {
			s.Fatalf("h1 runs 0.6.0 beside peers of 0.4.0")
		}
		restart("0.6.0", s.Peers...)
		s.AwaitHealthy()

		// A peer that comes back with an old version is reported, and keeps no other peer from starting.
		restart("0.4.0", h2)
		restart("0.6.0", h1)
		s.Await(time.Minute, "the old peer to be reported", func() error {
			if !h1.Serves() {
				return errors.New("h1 does not serve")
			}
			status, err := h1.Status()
			if !slices.ContainsFunc(status.Problems, func(p adminwire.Problem) bool { return p.ID == "peer/h2/version" }) {
				return fmt.Errorf("the problems are %v (%v)", status.Problems, err)
			}
			return nil
		})
		restart("0.6.0", h2)
		s.AwaitHealthy()
	})
}
