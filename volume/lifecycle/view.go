package lifecycle

import (
	"slices"
	"time"
)

// View is what a decision follows from. The functions of this package change nothing in it.
type View struct {
	Self string
	// Now is the time since the process began, by a clock that nobody sets; more than 0. So are all times here.
	Now     time.Duration
	Records []Record // sorted by name
	// Synced: the records are as new as the cluster's were at some time since the process began.
	Synced bool
	Peers  map[string]Peer // all that belong to the cluster
	// Pods have not ended and use volumes. For [Plan] they are those of this peer, for [Lead] those that stay where they are.
	Pods []Pod
	// Reports are the answers to [Ask], by peer.
	Reports map[string]Report

	// For [Plan]:
	PodsUnknown bool             // other pods than Pods may run here
	Unleased    bool             // pods run here that need a lease now, and would not be stopped yet if this peer was cut off
	Stopping    bool             // this peer is being stopped in order
	Local       map[string]Local // what this peer has, by name
	Broken      bool             // its store cannot be opened, so Local says nothing of replicated volumes
	Every       time.Duration    // how often the store of its default pool likes to take snapshots
	Short       Shortage
	Crowded     bool // it has less room than its [Headroom]
	// Squeezed are snapshots whose room writers need more than an absent peer needs them as a base, by volume.
	Squeezed map[string][]string
	// GivenUp are the automatic restore points whose data it has deleted for room, and does not take again.
	GivenUp map[string]bool
	// Unplugged are the volumes whose pool is away. Local has nothing of them.
	Unplugged map[string]bool
	Memory    Memories
	// Journals are those of the volumes whose files are served through one, by volume. Pods has a [Journaling] for each.
	Journals map[string]Journal
	// Exposed are the volumes whose files programs of the machine can open directly, in a live folder.
	Exposed []string
	// Occupied lists the volumes in Exposed whose live folder could not be unmounted because a program has a file open in it.
	Occupied []string
	// NoFUSE reports that this machine cannot serve a journal.
	NoFUSE bool

	// For [Lead] and [Place]:
	Fenced map[string]bool  // peers on which no pod that needs a lease runs, and none starts before the actions are done
	Room   map[string]int64 // the answers to [AskRoom] in bytes, by peer; nil: nobody was asked
	Used   map[string]int64 // the bytes that volumes without a size limit take, by name, as far as known; comes with Room
}

// Shortage says which of a peer's stores are about to be full.
type Shortage struct{ Replicated, Local bool }

// Peer is a member of the cluster.
type Peer struct {
	Alive    bool // gossip says so
	Dead     bool // gossip says so, and it is of a version that stops its pods without a lease
	Witness  bool // it only votes
	Ready    bool // it runs pods
	Cordoned bool // it takes no new ones
	Absent   bool // it has not been ready for so long that its copies are given to others
	Yielding bool // it counts as dead although it runs, and lets its lease expire
	// Restarting: only its daemon is away, and has said that it comes back at once.
	Restarting bool
	Pools      Pools
	// Awaited is for how much longer its volumes wait for it after an outage of the site; 0: they do not.
	Awaited time.Duration
}

// Pod is a user of volumes.
type Pod struct {
	Name    string
	Peer    string
	Volumes []string
	Running bool // it has been given their files; else it waits for them
	Direct  bool // it cannot use files through a journal: it has its own user IDs, which this kernel does not map for FUSE
}

// Entry is what a peer notes on its disk about the data that it has of a volume.
type Entry struct {
	// Head is the newest snapshot that counts. The heads that a peer has of a group are of one moment.
	Head Position `json:"head"`
	// Writable: the files are those of the primary of Head's epoch, and may be newer than Head.
	Writable bool  `json:"writable,omitempty"`
	About    About `json:"about"`
	Kept     *Kept `json:"kept,omitempty"` // nil: it belongs to a volume that there is
	// Damaged names, for people, the files that the last scrub has found damaged; "": none.
	Damaged string `json:"damaged,omitempty"`
	// Seeded: this peer had nothing of the volume when it began to make its first data, and no pod has had that.
	// Another peer's seed may have counted instead. Seed is the snapshot that it has come to, if any.
	Seeded bool   `json:"seeded,omitempty"`
	Seed   string `json:"seed,omitempty"`
	// Lineage counts only if it ends with Head; it may be nil.
	Lineage *Lineage `json:"lineage,omitempty"`
}

// Local is what a peer has of a volume.
type Local struct {
	Entry
	Files     bool
	Snapshots []string      // sorted
	Pool      string        // that has it; "": the default one, of which alone [View.Short] and [View.Crowded] speak
	Every     time.Duration // is [View.Every] for Pool, unless that is the default one
	Changes   bool          // it has a journal of changes that follow Head
}

// EveryOf is [View.Every] for the pool of a volume.
func (v *View) EveryOf(name string) time.Duration {
	if l := v.Local[name]; l.Pool != "" {
		return l.Every
	}
	return v.Every
}

func (l Local) exists() bool { return l.Files || len(l.Snapshots) > 0 }

// Report is what a peer says it holds, by volume.
type Report struct {
	Heads  map[string]Position
	Failed bool // it did not answer
	// Entries are the answer to an [Ask] with Compare, and nil in others.
	Entries map[string]Entry
	// Epochs are the numbers of the volumes' epochs when it was asked for Entries. They say nothing of a later one.
	Epochs map[string]int `json:"-"`
}

// predates tells whether a report was asked for before the epoch of a volume began.
func (rp Report) predates(r *Record) bool {
	number, known := rp.Epochs[r.Name]
	return known && number < r.Epoch().Number
}

// planner is a view with the records as they hold, and the actions so far.
type planner struct {
	*View
	records []Record
	index   map[string]int  // into records
	joint   map[string]bool // volumes of a promotion that is not completely written
	grouped []group         // see [planner.groups]; nil: not computed yet
	actions []Action
}

func newPlanner(v *View) *planner {
	p := &planner{View: v, records: v.Records, index: make(map[string]int, len(v.Records))}
	for i := range v.Records {
		p.index[v.Records[i].Name] = i
	}
	for i := range v.Records {
		for name, promotion := range v.Records[i].Joint {
			if r := p.record(name); r != nil && r.Epoch().Number < promotion.Epoch.Number {
				p.rollForward(v.Records[i].Name, name, promotion)
			}
		}
	}
	return p
}

func (p *planner) rollForward(first, name string, promotion Promotion) {
	if p.joint == nil {
		p.records, p.joint = slices.Clone(p.records), map[string]bool{}
	}
	r := p.record(name)
	*r = r.Promoted(promotion)
	r.Unsaved, p.joint[first], p.joint[name] = true, true, true
}

// record is that of a volume; nil: there is none.
func (p *planner) record(name string) *Record {
	if i, ok := p.index[name]; ok {
		return &p.records[i]
	}
	return nil
}

// GroupOf are the records of a volume and of those that are used together with it, as they hold; none: there is no such volume.
func GroupOf(v *View, name string) []Record {
	return each(newPlanner(v).groupOf(name), func(r *Record) Record { return *r })
}

// Groups returns [GroupOf] for all volumes by name, and computes the groups only once. The members of a group share one slice.
func Groups(v *View) map[string][]Record {
	all := map[string][]Record{}
	for _, g := range newPlanner(v).groups() {
		records := each(g, func(r *Record) Record { return *r })
		for _, r := range g {
			all[r.Name] = records
		}
	}
	return all
}
