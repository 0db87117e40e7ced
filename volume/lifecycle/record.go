package lifecycle

import (
	"cmp"
	"slices"
	"time"
)

// Position is a snapshot's place in the history of its volume. An epoch has one writer, whose snapshots have rising IDs
// whatever its clock does: the parent of each is the one before it, and that of the first is the epoch's From.
type Position struct {
	Epoch    int    `json:"epoch"` // 0: from before the volume had epochs
	Snapshot string `json:"snapshot,omitempty"`
}

// Foreign is the epoch of a snapshot whose descent is not known.
const Foreign = -1

// Epoch is the time in which one peer is a volume's primary.
type Epoch struct {
	Number  int      `json:"number"`
	Primary string   `json:"primary"`
	From    Position `json:"from"` // what it began with
	// Source names the kept data that has From, if the volume was restored: then it descends from no earlier epoch.
	Source string `json:"source,omitempty"`
	// Replaced is the last snapshot of the branch that a restore has ended, if that was sealed.
	Replaced Position `json:"replaced,omitzero"`
	// Lossless: it began with every write that the epoch before has acknowledged, from the journal of a mirror.
	Lossless bool `json:"lossless,omitempty"`
	// HandedOver: the primary before has begun it, with all that was written. That is for people, and decides nothing.
	HandedOver bool `json:"handedOver,omitempty"`
}

// historyLength is how many epochs are remembered. A copy that is older counts as diverged, and is kept.
const historyLength = 16

// State is the part of a [Record] that only this package decides.
type State struct {
	History []Epoch `json:"history"` // oldest first; never empty
	// InSync are the copies that may be promoted without a person's word.
	InSync []string `json:"inSync,omitempty"`
	// Stopped are peers that were stopped in order, and are not back.
	Stopped []string `json:"stopped,omitempty"`
	// Refusing are peers to which the volume cannot be sent, although they live. No pod is to wait for it there.
	Refusing []string `json:"refusing,omitempty"`
	// Damaged are the peers that have found damaged files in their data of the volume, Cramped those that have no
	// room for a copy of it, and Storeless those whose store cannot be opened. Each peer writes that of itself.
	Damaged   []string `json:"damaged,omitempty"`
	Cramped   []string `json:"cramped,omitempty"`
	Storeless []string `json:"storeless,omitempty"`
	// Group are the volumes that pods use together with this one, itself included, sorted; empty: it is alone.
	Group []string `json:"group,omitempty"`
	// Joint makes the promotion of a group atomic. It is in the record that is written first, and has what follows for
	// the others, by name. That holds from then on, whether it is written or not.
	Joint map[string]Promotion `json:"joint,omitempty"`
	// Pinned: the primary may hold no lease, so no copy is promoted by itself. That is so in a cluster of two peers, and
	// while the claim says to wait. A volume that is made of kept data begins so. Only the primary takes it away.
	Pinned bool `json:"pinned,omitempty"`
	// Unwatched reports that InSync is unknown, so all copies count as in sync. It is set if the stored state is missing
	// or damaged, or if the volume's home or source snapshot differs from that of the last epoch.
	Unwatched bool `json:"unwatched,omitempty"`
	// Synchronous is the [Record.Synchrony] that the primary keeps. While there is one, the copies in sync have every
	// acknowledged write: the primary acknowledges none that one of Mirrors lacks, and only these become InSync.
	Synchronous Synchrony `json:"synchronous,omitempty"`
	Mirrors     []string  `json:"mirrors,omitempty"`
}

// Promotion is what changes in a record with a new epoch.
type Promotion struct {
	Epoch     Epoch    `json:"epoch"`
	Copies    []string `json:"copies,omitempty"`
	InSync    []string `json:"inSync,omitempty"`
	Unwatched bool     `json:"unwatched,omitempty"`
}

// Source is data that a volume begins with.
type Source struct {
	Name     string // in the stores; "": there is none
	Snapshot string // "": as it is when the volume is made
	// Of a restore:
	Peer string // that has it; "": the volume is only reserved for the restore, and no further pod gets it
	With string // the volumes that are restored together, apart by commas
}

// About is what has to be known of a volume's data when its record is gone.
type About struct {
	Claim       string        `json:"claim,omitempty"`    // NAMESPACE/NAME
	Manifest    string        `json:"manifest,omitempty"` // of the claim; "": that is gone
	Together    string        `json:"together,omitempty"` // [State.Group], apart by commas
	Size        int64         `json:"size,omitempty"`     // in bytes; 0: no limit
	Local       bool          `json:"local,omitempty"`    // it is a directory of one machine
	Frozen      bool          `json:"frozen,omitempty"`   // it is a snapshot that a user keeps, and never changes
	Retain      bool          `json:"retain,omitempty"`   // its data stays when it is deleted
	KeepDeleted time.Duration `json:"keepDeleted,omitempty"`
}

// Shown is how a message or a command names the claim of a volume; without one, the volume itself.
func (r Record) Shown() string { return cmp.Or(r.Alias, r.Claim, r.Name) }

// Record is what the cluster has agreed on about a volume. Its slices and maps are never changed in place.
type Record struct {
	Name    string // in the stores
	Version string // a write succeeds only while the record has it
	About
	Alias string // what a Compose file calls Claim, as one word for a shell; "": it has no other name
	State
	Copies []string // peers that have a copy, or are to get one
	Wanted int      // how many
	Pool   string   // in which peers are to have it; "": the default one
	// Preferred is the pool that takes the place of the default one on peers that have it.
	Preferred string
	// Abandoned are peers on which a fill was begun that has not counted.
	Abandoned []string

	Made      bool   // it has had data: an empty volume must not take its place
	Source    Source // what its first epoch begins with
	Awaiting  bool   // its files are still to come from a backup
	Importing bool   // it is Awaiting, but for an import, and has never had files
	Ending    bool   // it is being deleted
	Unsaved   bool   // it was derived from what is stored, and has to be written

	Every  time.Duration // how often it is copied; 0: as the primary's store likes
	MaxLag time.Duration // how much a failover may lose; 0: the default
	Wait   bool          // it waits for its primary instead of failing over
	// Synchrony is what its claim or its class asks for. If neither has a setting, ByDefault is set.
	Synchrony Synchrony
	ByDefault bool

	// What a person has asked for.
	Target  string // move to this peer
	Promote string // go on from this peer's copy, whatever that costs
	Restore Source // go on from kept data

	// Unattended names the data of the last restore that no person has asked for. What that has replaced may have
	// acknowledged writes, and is kept until a person decides.
	Unattended string
}

// Epoch is the current one.
func (r *Record) Epoch() Epoch { return r.History[len(r.History)-1] }

// Primary is the peer whose pods may write to the volume.
func (r *Record) Primary() string { return r.Epoch().Primary }

// RestoredFrom names the kept data that the volume went back to last; "": none, in the epochs that are remembered.
func (r *Record) RestoredFrom() string {
	for _, e := range slices.Backward(r.History) {
		if e.Source != "" {
			return e.Source
		}
	}
	return ""
}

// RestoredSince tells whether the volume has gone on from other data after the epoch with a number.
func (r *Record) RestoredSince(epoch int) bool {
	return slices.ContainsFunc(r.History, func(e Epoch) bool { return e.Source != "" && e.Number > epoch })
}

// Descends tells whether the volume has all that was written up to a position.
func (r *Record) Descends(p Position) bool {
	e := r.Epoch()
	return p.Epoch == 0 || p.Epoch == e.Number || p.Snapshot == e.From.Snapshot || e.Source == "" && r.leadsTo(p, e.From, e.Number)
}

// leadsTo tells whether a position is another one or among its ancestors. That other one is of an epoch before some number.
func (r *Record) leadsTo(p, tip Position, before int) bool {
	for {
		switch {
		case p.Snapshot == tip.Snapshot:
			return true
		case p.Epoch == tip.Epoch:
			return p.Snapshot < tip.Snapshot
		}
		i := slices.IndexFunc(r.History, func(e Epoch) bool { return e.Number == tip.Epoch })
		if i < 0 || tip.Epoch >= before {
			return false
		}
		e := r.History[i]
		if e.Source != "" {
			return p.Snapshot == e.From.Snapshot
		}
		tip, before = e.From, e.Number
	}
}

// replaced tells whether a position is of a branch that a restore has ended in order, and whether it is all of one.
// A snapshot that the volume went back to is in the middle of one branch, and may be the end of the next.
func (r *Record) replaced(p Position) (is, whole bool) {
	for _, e := range r.History {
		if e.Replaced.Snapshot != "" && r.leadsTo(p, e.Replaced, e.Number) {
			is, whole = true, whole || p.Snapshot == e.Replaced.Snapshot
		}
	}
	return is, whole
}

// replacedUnattended tells whether a position is what the restore from [Record.Unattended] has replaced.
func (r *Record) replacedUnattended(p Position) bool {
	return r.Unattended != "" &&
		slices.ContainsFunc(r.History, func(e Epoch) bool { return e.Source == r.Unattended && e.Replaced.Snapshot == p.Snapshot })
}

// ledBy tells whether a peer is known to have been the primary of an epoch.
func (r *Record) ledBy(peer string, number int) bool {
	return slices.ContainsFunc(r.History, func(e Epoch) bool { return e.Number == number && e.Primary == peer })
}

// Promoted is the record in a new epoch.
func (r Record) Promoted(p Promotion) Record {
	if p.Epoch.Primary != r.Primary() {
		r.Target = ""
	}
	if !r.Made {
		r.History = nil
	}
	r.History = append(slices.Clone(r.History[max(len(r.History)+1-historyLength, 0):]), p.Epoch)
	r.Copies, r.InSync, r.Unwatched, r.Pinned = p.Copies, p.InSync, p.Unwatched, r.Pinned && !p.Unwatched
	r.Refusing, r.Mirrors = with(r.Refusing, p.Epoch.Primary, false), nil
	if r.Synchronous != "" {
		r.Mirrors = r.InSync
	}
	if p.Epoch.Source != "" { // else it is still to be done
		r.Restore = Source{}
	}
	r.Made, r.Promote, r.Joint = true, "", nil
	return r
}

// manual tells whether only a person gives the volume another primary while this one is away.
func (r *Record) manual() bool { return r.Wait || r.Pinned }

// Unprotected reports whether the volume asks to be synchronous, and is not.
func (r *Record) Unprotected() bool { return group{r}.unprotected() }

// FailsOver reports whether a copy would take over automatically, as far as the volume's own record tells.
func (r *Record) FailsOver() bool {
	return !r.manual() && !r.Unprotected() && len(r.InSync) > 0
}

// with is a set of names, sorted, that has one or has it not.
func with(set []string, name string, has bool) []string {
	switch {
	case slices.Contains(set, name) == has:
		return set
	case has:
		return slices.Sorted(slices.Values(append(slices.Clone(set), name)))
	}
	return slices.DeleteFunc(slices.Clone(set), func(s string) bool { return s == name })
}
