// Package fitness tells peers that can do their work from those that only gossip. Each peer probes itself ([Monitor])
// and gossips its gravest [Fault]. From these, [Judge] gives every peer the same verdicts.
// docs/design/fitness.md has the rules.
package fitness

// Ability is something that a peer needs for its work. Peers of a later version may name others.
type Ability string

const (
	Disk       Ability = "disk"       // it can write its state, its volumes and its containers
	Containers Ability = "containers" // it can start and stop them
	Network    Ability = "network"    // it carries the packets of pods
	State      Ability = "state"      // it follows the changes of the cluster
	Lease      Ability = "lease"      // it renews its fencing lease
)

// Fault is an ability that a peer lacks. The zero value: it lacks none.
type Fault struct {
	Ability Ability `json:"ability"`
	Cause   string  `json:"cause"`
	// Forked: it lacks [State] because its log contradicts a leader's, which has a cure of its own.
	Forked bool `json:"forked,omitempty"`
	// Over: the ability is back, and has yet to prove steady.
	Over bool `json:"over,omitempty"`
	// Slow: the ability is expected back soon. Over is set too, so that peers of any version leave it its work.
	Slow bool `json:"slow,omitempty"`
	// Tolerated: its pods run on in spite of the fault, and some could run nowhere else. Over is set too, as for Slow.
	Tolerated bool `json:"tolerated,omitempty"`
}

// Verdict is what follows from the faults of a site for one of its peers.
type Verdict string

const (
	// Fit: it has no fault.
	Fit Verdict = ""
	// Unfit: it counts as dead for pods, volumes and addresses.
	Unfit Verdict = "unfit"
	// Spared: it keeps its work in spite of its fault, because the others would do no better.
	Spared Verdict = "spared"
	// Recovering: it keeps what it has, and gets no new pods yet.
	Recovering Verdict = "recovering"
	// Slow: the same, while a fault is expected to pass.
	Slow Verdict = "slow"
)

// Judge gives the verdict on a peer. site has the faults of all living peers that run pods, by name.
//
// A fault that most of them have, or have just had, has a common cause, such as overload. Moves would add to that.
func Judge(site map[string]Fault, peer string) Verdict {
	own := site[peer]
	if own.Ability == "" {
		return Fit
	}
	fit, working, alike := 0, 0, 0
	for _, f := range site {
		if f.Ability == "" {
			fit++
		}
		if f.Ability == "" || f.Over {
			working++
		}
		if f.Ability == own.Ability {
			alike++
		}
	}
	switch common := 2*alike > len(site); {
	case own.Tolerated:
		return Spared
	case own.Over && (common || fit == 0):
		return Fit // somebody has to take pods
	case own.Slow:
		return Slow
	case own.Over:
		return Recovering
	case common || working == 0:
		return Spared
	}
	return Unfit
}
