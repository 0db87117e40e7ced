// Package halfdead has the faults by which a machine fails in part, and a client that judges from outside how a cluster
// takes them. What is good enough it leaves to its callers: test/bench, test/halfdead and the walk of test/volumes.
package halfdead

import (
	"context"
	"regexp"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// Options are those of a lab in which every fault can be injected.
func Options() lab.Options {
	return lab.Options{Peers: 3, Fragile: true}
}

// Target is where a fault strikes.
type Target struct {
	Lab   *lab.Lab
	Host  string
	Other string // the other end of a link
}

// Fault is a state of one part of a machine.
type Fault struct {
	part  string
	state lab.State
	cause string // a regexp for what status says of it
}

const rotten lab.State = "rotten"

// gone is what status says of a peer without a daemon.
const gone = `is down|does not answer`

// Faults are all that there are.
func Faults() []Fault {
	const link = `reach|link|packets`
	return []Fault{
		{"disk", lab.ReadOnly, `read-only`},
		{"disk", lab.Stalled, `disk.*does not answer|does not answer.*disk`},
		{"disk", lab.Full, `full`},
		{"disk", lab.Missing, gone}, // the daemon refuses to start
		{"disk", rotten, `damaged`},
		{"link", lab.Severed, link},
		{"link", lab.OneWay, link},
		{"link", lab.Lossy, link},
		{"link", lab.Flapping, link},
		{"podman", lab.Hung, `Podman`},
		{"podman", lab.Broken, `cannot be started`},
		{"memory", lab.Exhausted, `memory`},
	}
}

// String is the lab's verb and state, as "disk-read-only".
func (f Fault) String() string { return f.part + "-" + string(f.state) }

// IsLink is whether the fault is as much that of [Target.Other].
func (f Fault) IsLink() bool { return f.part == "link" }

// RefusesWrites is whether a pod may get errors from its volume.
func (f Fault) RefusesWrites() bool { return f.state == lab.ReadOnly || f.state == lab.Full }

// Inject causes the fault. Rot needs the volumes of a ledger that serves on the host, or their copies.
func (f Fault) Inject(ctx context.Context, at Target) error {
	if f.state == rotten {
		return at.Lab.RotFile(ctx, at.Host, "*/"+ledger.Ballast)
	}
	return f.set(ctx, at, f.state)
}

// Cure ends it, which may power-cycle the host. It does not wait for the peer.
func (f Fault) Cure(ctx context.Context, at Target) error {
	err := f.set(ctx, at, lab.OK)
	if err != nil || f.state != rotten {
		return err
	}
	return poll.Retry(ctx, patience, time.Second, func() error { // the first may mend, and the second ends the warning
		_, err := at.Lab.Run(ctx, at.Host, "sh", "-c", "rookery volumes scrub && rookery volumes scrub")
		return err
	})
}

func (f Fault) set(ctx context.Context, at Target, to lab.State) error {
	switch f.part {
	case "disk":
		return at.Lab.SetDisk(ctx, at.Host, to)
	case "link":
		return at.Lab.SetLink(ctx, at.Host, at.Other, to)
	case "podman":
		return at.Lab.SetPodman(ctx, at.Host, to)
	}
	return at.Lab.SetMemory(ctx, at.Host, to)
}

// namedIn is whether a line of status has the host and the real cause.
func (f Fault) namedIn(line string, at Target) bool {
	cause := f.cause
	// The lab's daemon lacks the OOMScoreAdjust of its unit, and nothing restarts it: it may die before it can tell.
	if kills, err := at.Lab.OOMKills(at.Host); f.state == lab.Exhausted && err == nil && kills > 0 {
		cause += "|" + gone
	}
	return strings.Contains(line, at.Host) && regexp.MustCompile(cause).MatchString(line)
}
