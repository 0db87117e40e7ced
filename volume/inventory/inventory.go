// Package inventory is what the peers report about the cluster's volumes: where each one is, how old its copies are,
// which data is kept, and what a promotion would lose. These types are the JSON of /rookery/v1: peer/routes/survey collects
// them, admin/adminapi carries them, and the packages behind `rookery volumes` decide by them.
package inventory

import (
	"cmp"
	"time"

	"github.com/rundigitalplatform/rookery/api/alias"
)

// Volume is a persistent volume of this cluster's own.
type Volume struct {
	Name  string `json:"name"`
	Claim string `json:"claim,omitempty"` // NAMESPACE/NAME
	Kind  string `json:"kind"`            // "local" or "replicated"
	Bytes int64  `json:"bytes"`           // that it has room for; 0: it has no size limit
	Peer  string `json:"peer"`            // that has its files
	// Alias is Claim as its Compose file names it, such as wiki/./data; "": it has no other name.
	Alias string `json:"alias,omitempty"`
	// Pool is the one in which that peer has them; "": the default one.
	Pool string `json:"pool,omitempty"`
	// Copies are on other peers.
	Copies []Copy `json:"copies,omitempty"`
	// Used is how many of its bytes it takes; 0: that is not known.
	Used int64 `json:"used,omitempty"`
	// MaxLag is the most that a failover may lose; 0: that is not known.
	MaxLag time.Duration `json:"maxLag,omitempty"`
	// Synchronous is "true" or "strict" while that is in force. MaxLag then bounds only the writes that were not synced.
	Synchronous string `json:"synchronous,omitempty"`
	// SynchronousWith is the claim of its group that makes it so against its own setting, as it is shown, or "".
	SynchronousWith string `json:"synchronousWith,omitempty"`
	// Group are the other claims that are used together with it, each as NAMESPACE/NAME.
	Group []string `json:"group,omitempty"`
	// Waits is why no pod gets it until its peer is back or a person has decided; "": it does not wait.
	Waits string `json:"waits,omitempty"`
	// Uncopyable is why it has no copy in sync, and gets none by waiting; nil: it has one, or may get one.
	Uncopyable *Obstacle `json:"uncopyable,omitempty"`
	// Direct explains why a volume that should be synchronous by default is used without a journal, or is nil. Such a
	// volume does not fail over automatically.
	Direct *Obstacle `json:"direct,omitempty"`
	// NeedsDirect reports that its pods could not start with a journal on its peer.
	NeedsDirect bool `json:"needsDirect,omitempty"`
	// Unprotected reports that its group asks to be synchronous and is not, so that no copy takes over automatically.
	Unprotected bool `json:"unprotected,omitempty"`
	// Unfenced: its pods hold no lease, and run on when its peer is cut off.
	Unfenced bool `json:"unfenced,omitempty"`
	// Importing: it has no files yet, and waits for an import.
	Importing bool `json:"importing,omitempty"`
	// Restoring: its files are still to come from a backup.
	Restoring bool `json:"restoring,omitempty"`
	// Unsettled is "an update" or "a restore" while one may leave its files half changed, or take them back; else "".
	Unsettled string `json:"unsettled,omitempty"`
	// Damaged names the files that are known to be damaged on its peer; "": none.
	Damaged string `json:"damaged,omitempty"`
	// Transfers are the snapshots of it that are on their way to other peers now.
	Transfers []Transfer `json:"transfers,omitempty"`
}

// Shown is how a message or a command names the claim of a volume; without one, the volume itself.
func (v Volume) Shown() string { return alias.Quote(cmp.Or(v.Alias, v.Claim, v.Name)) }

// Obstacle is a problem of a volume, in the words of `rookery status`. What continues the volume's name.
type Obstacle struct {
	What string `json:"what"`
	Do   string `json:"do"`
}

// Transfer is a snapshot on its way to a peer, for a copy or a move.
type Transfer struct {
	Peer string `json:"peer"`
	Sent int64  `json:"sent"` // in bytes
	// Total is about how many bytes it has; 0: that is not known, as of the difference from an earlier snapshot.
	Total int64 `json:"total,omitempty"`
}

// Copy is what another peer has of a volume.
type Copy struct {
	Peer string `json:"peer"`
	// At is when the copy was all that there was; null: there is none yet. What was written later is lost
	// when the volume's peer dies.
	At *time.Time `json:"at,omitempty"`
	// Unknown is why nothing is known of the copy; "" if something is.
	Unknown string `json:"unknown,omitempty"`
	// Outdated: it may lack more than the claim allows, and is promoted only on a person's word.
	Outdated bool `json:"outdated,omitempty"`
	// Away: its peer does not answer, so it could not be promoted now, however little it lacks.
	Away bool `json:"away,omitempty"`
	// Synchronous: it is in sync, and has every write that was synced, also those after At.
	Synchronous bool `json:"synchronous,omitempty"`
}

// KeptData is the data that belongs to no volume.
type KeptData struct {
	Items []Kept `json:"items"`
	// Unasked are the peers that may have more, with why they do not say.
	Unasked map[string]string `json:"unasked,omitempty"`
	// Lacking are the peers that are to have a snapshot and do not, by its name in the stores. It is for the list of
	// restore points, and is not sent.
	Lacking map[string][]string `json:"-"`
}

// Kept is the data of one volume that is kept.
type Kept struct {
	ID     string    `json:"id"` // the same for volumes that were kept together
	Claim  string    `json:"claim"`
	Reason string    `json:"reason"` // "deleted", "diverged", "unsynced", "replaced", "retained" or "orphaned"
	Peers  []string  `json:"peers"`  // that have it, the one with the newest first
	Bytes  int64     `json:"bytes"`  // that it takes; 0: that is not known
	Since  time.Time `json:"since"`
	// Alias is that of [Volume].
	Alias string `json:"alias,omitempty"`
	// Former is whose it was in an earlier installation, if Claim is "". That gives no namespace a right to it.
	Former Former `json:"former,omitzero"`
	// At is when it was last written to, as far as its snapshot tells; null: it has none.
	At *time.Time `json:"at,omitempty"`
	// Left is for how long it is kept still; negative: until a person deletes it.
	Left time.Duration `json:"left"`

	// What it takes to bring it back:
	Name     string `json:"name"`               // in the stores
	Snapshot string `json:"snapshot,omitempty"` // of the first peer, with all of it; "": there is none
	Kind     string `json:"kind"`               // "local", "replicated" or "snapshot"
	Size     int64  `json:"size"`               // of its volume
	Manifest string `json:"manifest,omitempty"` // of its claim, as JSON
	Pool     string `json:"pool,omitempty"`     // in which the first peer has it; "": the default one
	Journal  bool   `json:"journal,omitempty"`  // the first peer has later writes than the snapshot, which the others may lack
}

// AsOf is the time of the data, by the clock of the peer that had it, in this machine's time zone.
func (k Kept) AsOf() string {
	shown := func(t time.Time) string { return t.Local().Format(time.DateTime) }
	switch {
	case k.At != nil:
		return shown(*k.At)
	case !k.Former.At.IsZero():
		return shown(k.Former.At)
	case k.Claim == "": // Since is only when its pool was added
		return "before " + shown(k.Since)
	}
	return shown(k.Since)
}

// Former is what a pool's table of contents says of data from an earlier installation.
type Former struct {
	Alias string `json:"alias"`          // such as photos/./library
	Path  string `json:"path,omitempty"` // of its live folder
	// Current: it is the last data of that claim, and neither a restore point nor data that was set aside.
	Current bool `json:"current,omitempty"`
	// Partial: an interrupted release has moved some of it into its folder.
	Partial bool `json:"partial,omitempty"`
	// At is when its newest snapshot was taken; zero: it has none.
	At time.Time `json:"at,omitzero"`
}

func (f Former) String() string {
	switch {
	case f.Partial:
		return alias.Quote(f.Alias) + " (half released: only `rookery pools extract` gets it)"
	case !f.Current:
		return alias.Quote(f.Alias) + " (an older state)"
	case f.Path != "":
		return alias.Quote(f.Alias) + " (" + f.Path + ")"
	}
	return alias.Quote(f.Alias)
}

// Owner is its claim as NAMESPACE/NAME, or its former one, or its name in brackets if no claim is known.
func (k Kept) Owner() string {
	if k.Claim == "" && k.Former.Alias != "" {
		return k.Former.String()
	} else if k.Claim == "" {
		return "(" + k.Name + ")"
	}
	return alias.Quote(cmp.Or(k.Alias, k.Claim))
}

// Promotion is what a volume that waits, and those that are used together with it, could go on with.
type Promotion struct {
	Peer     string           `json:"peer"` // that they wait for
	Away     bool             `json:"away"` // else it lives, without their files
	Removed  bool             `json:"removed"`
	Waits    string           `json:"waits,omitempty"` // why; "": they do not
	Unfenced bool             `json:"unfenced"`        // their pods may still run there
	Volumes  []PromotedVolume `json:"volumes"`
	// Lenient: they are synchronous, but their peer goes on without a copy that it cannot reach, and may not have recorded that.
	Lenient bool `json:"lenient,omitempty"`
	// Silent are the copies that are in sync, but whose peers have not answered. Volumes lack them.
	Silent []Copy `json:"silent,omitempty"`
	// Unpaused are the paths of their live folders on their peer, whose daemon was stopped and has not paused them.
	Unpaused []string `json:"unpaused,omitempty"`
}

// PromotedVolume is a volume with the copies that living peers have, the newest first.
type PromotedVolume struct {
	Name   string `json:"name"`
	Claim  string `json:"claim"`
	Alias  string `json:"alias,omitempty"` // see [Volume.Alias]
	Copies []Copy `json:"copies"`
}

// Shown is how a message or a command names the claim.
func (v PromotedVolume) Shown() string { return alias.Quote(cmp.Or(v.Alias, v.Claim)) }

// NoLease is the warning before an unfenced volume leaves a peer, which does not stop its pods when it is cut off.
func NoLease(peer string) string {
	return "Its pods hold no lease: if " + peer + " is only cut off, they still run there. Turn that machine off first."
}

// Scrub is what a peer has found when it read its volumes and copies.
type Scrub struct {
	Peer    string   `json:"peer"`
	Volumes int      `json:"volumes"` // how many it has
	Damage  []Damage `json:"damage,omitempty"`
	Failed  string   `json:"failed,omitempty"` // why not all of them were read
}

// Damage is that of one volume on one peer.
type Damage struct {
	Claim    string `json:"claim"`              // NAMESPACE/NAME, also of a VolumeSnapshot
	Files    string `json:"files"`              // for people
	Unmended string `json:"unmended,omitempty"` // why; "": they are mended
}

// Pool is a directory in which a peer keeps volumes.
type Pool struct {
	Peer string `json:"peer"`
	Name string `json:"name"` // "": the peer does not say which it has, and Fault is why
	Dir  string `json:"dir,omitempty"`
	// Size, Used and Free are those of its disk, in bytes, as df has them. Room is how many more replicated volumes may take.
	Size int64 `json:"size"`
	Used int64 `json:"used"`
	Free int64 `json:"free"`
	Room int64 `json:"room"`
	// WrittenDaily is how many bytes its disk has been written a day, by anybody, since the machine booted; 0: unknown.
	WrittenDaily int64 `json:"writtenDaily,omitempty"`
	// WrittenDailyBy estimates that for each replicated volume or copy on btrfs that has changed, named as in Data. It is
	// the average since the daemon started.
	WrittenDailyBy map[string]int64 `json:"writtenDailyBy,omitempty"`
	// Former has the owners of data from an earlier installation, by its name in the stores.
	Former map[string]Former `json:"former,omitempty"`
	// Data are the volumes, copies, snapshots and kept data in it: by their claims, as far as those are known.
	Data      []string   `json:"data"`
	Fault     string     `json:"fault,omitempty"`     // why it cannot be used; "": it can
	Successor string     `json:"successor,omitempty"` // the pool into which it is being emptied
	Stuck     string     `json:"stuck,omitempty"`     // why it is not removed, or not tidied after a move
	Moves     []PoolMove `json:"moves,omitempty"`     // out of it
	// Stalling is the data that has so many files that size limits hold only from count to count, named as in Data.
	Stalling  []string `json:"stalling,omitempty"`
	Uncounted bool     `json:"uncounted,omitempty"` // size limits do not hold until btrfs has counted again
	Rationed  bool     `json:"rationed,omitempty"`  // it is nearly full, so each volume is held to a share of the rest
	// ReadOnly: its Fault began with btrfs making itself read-only, and ends with a new mount.
	ReadOnly bool `json:"readOnly,omitempty"`
	// TurnedReadOnly is when that was found, if it lasts or was within the last day.
	TurnedReadOnly time.Time `json:"turnedReadOnly,omitzero"`
	ResizeFault    string    `json:"resizeFault,omitempty"`   // why its image does not get the size that it should have
	AnchorFault    string    `json:"anchorFault,omitempty"`   // why its image may not be frozen before its disk
	ContentsFault  string    `json:"contentsFault,omitempty"` // why its table of contents is not current
}

// PoolMove is data that is to go to another pool of its peer.
type PoolMove struct {
	Name  string `json:"name"`            // in the stores
	Claim string `json:"claim,omitempty"` // NAMESPACE/NAME
	To    string `json:"to"`
	Stuck string `json:"stuck,omitempty"` // why the last attempt has failed
	// Waiting is what holds it up, while its pods keep running.
	Waiting string `json:"waiting,omitempty"`
}
