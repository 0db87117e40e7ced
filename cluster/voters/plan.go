package voters

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Server is one entry of Raft's configuration.
type Server struct {
	Name  string
	Voter bool
}

// Peer is a recorded peer as the leader sees it.
type Peer struct {
	Name  string
	Alive bool
	// Leaving says that it is to be removed from Raft.
	Leaving bool
	// Since is when Alive last changed, by the leader's clock.
	Since time.Time
	// CaughtUp says that its log is so near to the leader's that it could vote at once.
	CaughtUp bool
	// Hidden says that most peers cannot dial it. Others come before it as voters.
	Hidden bool
	// Witness says that it only votes. Others come before it as voters, and it leads no longer than it must.
	Witness bool
	// Unmet says that it lives, and the leader can neither dial it nor is dialled by it.
	Unmet bool
	// Full says that its disk is nearly full, or that it has another fault. It may stop voting at any time, so all
	// others come before it as voters, and it leads only if nobody else can.
	Full bool
	// Off says that it is switched off on purpose, or about to be. It stays a server, but neither votes nor counts.
	Off bool
}

// Snapshot is all that a decision depends on.
type Snapshot struct {
	Now     time.Time
	Self    string   // the leader
	Servers []Server // Raft's latest configuration
	Peers   []Peer   // the recorded peers
	Timing  Timing
	// Stuck says that the leader can put nothing into its log: all that is left to it is to hand leadership on.
	Stuck bool
}

// Timing says how long a peer must be as it is before anything is made of it.
type Timing struct {
	// Promote is how long a replica must have been alive; 0: [DefaultPromote].
	Promote time.Duration
	// Replace is how long a voter must have been dead; 0: [DefaultReplace].
	Replace time.Duration
}

const (
	// DefaultPromote is past the start of a daemon, and short enough that
	// three new machines tolerate a failure a few seconds after the last one joined.
	DefaultPromote = 2 * time.Second
	// DefaultReplace is longer than a restart of a daemon or a pulled plug that is put back.
	DefaultReplace = 10 * time.Second
)

// Kind is what a [Change] does.
type Kind uint8

const (
	AddReplica Kind = iota + 1 // a server that does not vote
	Promote                    // a replica becomes a voter
	Demote                     // a voter becomes a replica
	Remove                     // a server goes
	Transfer                   // leadership goes to the named voter
)

func (k Kind) String() string {
	return [...]string{"", "add replica", "promote", "demote", "remove", "transfer leadership"}[k]
}

// Change is one step.
type Change struct {
	Kind Kind
	Name string
	Why  string
}

func (c Change) String() string { return fmt.Sprintf("%s %s: %s", c.Kind, c.Name, c.Why) }

// Wanted is the number of voters among that many recorded peers. An even number
// tolerates no more than the odd one below it.
func Wanted(peers int) int {
	switch {
	case peers >= 5:
		return 5
	case peers >= 3:
		return 3
	case peers >= 1:
		return 1
	}
	return 0
}

// Plan returns the next changes, in order. Those that do not touch voters come first;
// at most one that does, and then the last. An empty plan means that all is as wanted, or
// cannot be bettered now. It never returns a change after which fewer healthy voters than a quorum remain,
// if there were enough before; and none at all without records.
func Plan(s Snapshot) []Change {
	v := newView(s)
	if len(v.peers) == 0 {
		return nil // the records are not here yet: nobody is unrecorded
	}
	if c, ok := v.giveAway(); ok {
		return []Change{c} // all else is for who leads next
	}
	if c, ok := v.stepDown(); ok {
		return []Change{c}
	}
	if c, ok := v.relieve(); ok {
		return []Change{c}
	}
	if s.Stuck {
		return nil
	}
	plan := v.replicas()
	if c, ok := v.voterChange(); ok {
		return append(plan, c)
	}
	if c, ok := v.handOver(); ok {
		plan = append(plan, c)
	}
	return plan
}

// Settled tells whether there is nothing to do, and will be nothing when time has passed and all have caught up.
func Settled(s Snapshot) bool {
	timing := newView(s).Timing
	later := s
	later.Now, later.Stuck, later.Peers = s.Now.Add(max(timing.Promote, timing.Replace)), false, slices.Clone(s.Peers)
	for i := range later.Peers {
		later.Peers[i].CaughtUp = true
	}
	return len(Plan(s)) == 0 && len(Plan(later)) == 0
}

// view is a snapshot with its lookups.
type view struct {
	Snapshot
	peers  map[string]Peer // that are to stay
	all    map[string]Peer // leaving or not
	voters []string        // in the order of preference to keep them
	ready  []string        // replicas that may be promoted: full ones last, before them witnesses, before them hidden ones, the longest alive first
	want   int
}

func newView(s Snapshot) *view {
	if s.Timing.Promote == 0 {
		s.Timing.Promote = DefaultPromote
	}
	if s.Timing.Replace == 0 {
		s.Timing.Replace = DefaultReplace
	}
	v := &view{Snapshot: s, peers: make(map[string]Peer, len(s.Peers)), all: make(map[string]Peer, len(s.Peers))}
	on := 0
	for _, p := range s.Peers {
		v.all[p.Name] = p
		if !p.Leaving {
			v.peers[p.Name] = p
		}
		if !p.Leaving && !p.Off {
			on++
		}
	}
	v.want = Wanted(on)
	for _, srv := range s.Servers {
		p, recorded := v.peers[srv.Name]
		switch {
		case srv.Voter:
			v.voters = append(v.voters, srv.Name)
		case recorded && !p.Off && p.Alive && p.CaughtUp && s.Now.Sub(p.Since) >= s.Timing.Promote:
			v.ready = append(v.ready, srv.Name)
		}
	}
	slices.SortFunc(v.ready, func(a, b string) int {
		return cmp.Or(compareBool(v.peers[a].Full, v.peers[b].Full), compareBool(v.peers[a].Witness, v.peers[b].Witness), compareBool(v.peers[a].Hidden, v.peers[b].Hidden), v.peers[a].Since.Compare(v.peers[b].Since), strings.Compare(a, b))
	})
	slices.SortFunc(v.voters, func(a, b string) int { // by rank, which knows who is ready
		return cmp.Or(cmp.Compare(v.rank(a), v.rank(b)), compareBool(v.peers[a].Full, v.peers[b].Full), compareBool(v.peers[a].Witness, v.peers[b].Witness), strings.Compare(a, b))
	})
	return v
}

// compareBool orders false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// rank orders voters by how much we want to keep them.
func (v *view) rank(name string) int {
	p, recorded := v.peers[name]
	switch stays := recorded && !p.Off; {
	case !stays && !v.healthy(name):
		return 5 // before the healthy ones, which the quorum may need until then
	case !stays:
		return 4
	case name == v.Self:
		return 0
	case v.healthy(name) && !v.stopgap(name):
		return 1
	case !v.lost(name) && !v.stopgap(name):
		return 2
	default:
		return 3
	}
}

// stopgap is a voter for which a better one is ready: it only votes, or its disk is nearly full.
func (v *view) stopgap(name string) bool {
	if len(v.ready) == 0 {
		return false
	}
	p, next := v.peers[name], v.peers[v.ready[0]]
	return !next.Full && (p.Full || p.Witness && !next.Witness)
}

// healthy voters answer now. The leader does by definition.
func (v *view) healthy(name string) bool { return name == v.Self || v.all[name].Alive }

// sound voters answer now, and will when their disk has no more room than it has.
func (v *view) sound(name string) bool { return v.healthy(name) && !v.all[name].Full }

// soundVoters counts them.
func (v *view) soundVoters() (n int) {
	for _, name := range v.voters {
		if v.sound(name) {
			n++
		}
	}
	return n
}

// lost voters have been dead for so long that they are to be replaced.
func (v *view) lost(name string) bool {
	p := v.peers[name]
	return name != v.Self && !p.Alive && v.Now.Sub(p.Since) >= v.Timing.Replace
}

// replicas makes servers of all recorded peers, and removes those that do not
// vote and are not recorded.
func (v *view) replicas() []Change {
	var plan []Change
	servers := make(map[string]bool, len(v.Servers))
	for _, srv := range v.Servers {
		servers[srv.Name] = true
		if _, ok := v.peers[srv.Name]; !ok && !srv.Voter {
			plan = append(plan, Change{Remove, srv.Name, "it is to be removed"})
		}
	}
	for _, p := range v.Peers {
		if !p.Leaving && !servers[p.Name] {
			plan = append(plan, Change{AddReplica, p.Name, "it is recorded"})
		}
	}
	return plan
}

// voterChange is the next step towards the wanted voters: replacements and
// additions before demotions, so that a failure in between finds more voters and not fewer.
func (v *view) voterChange() (Change, bool) {
	keep := 0 // voters that are not to be replaced
	for _, name := range v.voters {
		if v.rank(name) <= 2 && !(name == v.Self && v.replaceable()) {
			keep++
		}
	}
	if c, ok := v.promotion(keep); ok {
		return c, true
	}
	if c, ok := v.release(); ok {
		return c, true
	}
	if len(v.voters) == 0 {
		return Change{}, false
	}
	worst := v.voters[len(v.voters)-1]
	switch r := v.rank(worst); {
	case v.peers[worst].Off: // the quorum still needs it
	case r >= 4 && worst == v.Self:
		return v.transfer()
	case r >= 4 && v.safeWithout(worst):
		return Change{Remove, worst, "it is to be removed"}, true
	case v.peers[v.Self].Full && v.sound(worst): // the one too many is this peer, for who leads next
	case r < 4 && r > 0 && len(v.voters) > v.want && v.safeWithout(worst):
		why := fmt.Sprintf("%d voters are enough", v.want)
		switch {
		case v.lost(worst):
			why = fmt.Sprintf("it is dead, and %d others vote", len(v.voters)-1)
		case v.peers[worst].Full:
			why = fmt.Sprintf("it has a fault or a nearly full disk, and %d others vote", len(v.voters)-1)
		}
		return Change{Demote, worst, why}, true
	}
	return Change{}, false
}

// promotion takes one of the replicas that are ready, if voters lack. Growing
// from an odd number it waits until there are enough to reach the wanted one: two
// voters tolerate less than one. A replacement needs no waiting.
func (v *view) promotion(keep int) (Change, bool) {
	lack := v.want - keep
	if lack <= 0 || len(v.ready) == 0 {
		return Change{}, false
	}
	if len(v.voters) == keep && keep%2 == 1 && len(v.ready) < 2 {
		return Change{}, false
	}
	if v.peers[v.ready[0]].Full && v.soundVoters() < majority(len(v.voters)+1) {
		return Change{}, false // the others must be able to go on without it
	}
	why := fmt.Sprintf("%d of %d wanted voters", keep, v.want)
	return Change{Promote, v.ready[0], why}, true
}

// transfer hands leadership on when this peer itself is to be removed: the next
// leader does it. That one must be able to, if this peer should not answer any more.
func (v *view) transfer() (Change, bool) {
	if !v.safeWithout(v.Self) {
		return Change{}, false
	}
	for _, name := range v.voters {
		if _, recorded := v.peers[name]; recorded && v.healthy(name) {
			return Change{Transfer, name, "this peer, the leader, is to be removed"}, true
		}
	}
	return Change{}, false
}

// giveAway hands leadership on when this peer is a witness: it runs no controllers.
func (v *view) giveAway() (Change, bool) {
	if !v.peers[v.Self].Witness {
		return Change{}, false
	}
	for _, name := range v.voters {
		if p, recorded := v.peers[name]; recorded && p.Alive && !p.Witness && name != v.Self {
			return Change{Transfer, name, "this peer, the leader, only votes"}, true
		}
	}
	return Change{}, false
}

// relieve hands leadership on when this peer's disk is nearly full. From then on the others must be a majority without
// it, or take its vote at once, which is what happens to one of two voters.
func (v *view) relieve() (Change, bool) {
	if !v.all[v.Self].Full || v.soundVoters() < majority(len(v.voters)) && (len(v.voters) != 2 || v.Stuck) {
		return Change{}, false
	}
	to := ""
	for _, name := range v.voters {
		p, recorded := v.peers[name]
		if recorded && name != v.Self && v.sound(name) && !p.Off && !p.Witness && p.CaughtUp && (to == "" || v.peers[to].Hidden && !p.Hidden) {
			to = name
		}
	}
	return Change{Transfer, to, "this peer, the leader, has a fault or a nearly full disk"}, to != ""
}

// replaceable tells whether a replica is ready to vote and lead in place of this peer, whose disk is nearly full.
func (v *view) replaceable() bool {
	return v.peers[v.Self].Full && v.stopgap(v.Self) && !v.peers[v.ready[0]].Witness
}

// handOver hands leadership on when this peer is hidden, and so is another one, which then
// hears of nothing: each can dial those that are not.
func (v *view) handOver() (Change, bool) {
	unmet := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.Unmet && p.Alive && !p.Leaving && p.Name != v.Self })
	if unmet < 0 || !v.peers[v.Self].Hidden {
		return Change{}, false
	}
	for _, name := range v.voters {
		if p, recorded := v.peers[name]; recorded && p.Alive && !p.Off && !p.Hidden && !p.Witness && !p.Full && p.CaughtUp && name != v.Self {
			return Change{Transfer, name, "this peer, the leader, and " + v.Peers[unmet].Name + " cannot dial each other"}, true
		}
	}
	return Change{}, false
}

// safeWithout tells whether the healthy voters are still a quorum when name is none.
func (v *view) safeWithout(name string) bool {
	n, healthy := 0, 0
	for _, x := range v.voters {
		if x == name {
			continue
		}
		n++
		if v.healthy(x) {
			healthy++
		}
	}
	return n > 0 && healthy >= majority(n)
}

// majority is how many of so many voters are more than half.
func majority(voters int) int { return voters/2 + 1 }
