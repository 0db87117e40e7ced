// Package operation is the record of long work on a site's volumes, and the rule of its locks. Package runner stores
// operations and decides who runs them, and package executor takes their steps. See docs/design/operations.md.
package operation

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
)

// ErrCalledOff ends an operation whose request was withdrawn. It counts as cancelled.
var ErrCalledOff = errors.New("it was cancelled")

// ErrNoLock is that an operation has not begun, because its record could not be stored.
var ErrNoLock = errors.New("the claim cannot be locked now")

// Patience is how long a request waits for a lock. An operation ends a moment after its result can be seen.
const Patience = 2 * time.Second

// Kind chooses the function that runs an operation.
type Kind string

// The kinds. RestoreObjects creates what is missing of a namespace from a backup.
const (
	Move           Kind = "move"
	Promote        Kind = "promote"
	Restore        Kind = "restore"
	RestoreObjects Kind = "restore-objects"
	Undo           Kind = "undo"
	Drain          Kind = "drain"
	Rebalance      Kind = "rebalance"
	Backup         Kind = "backup"
	PoolMove       Kind = "pool-move"
	Import         Kind = "import"
	Folder         Kind = "folder"
)

// Inline tells whether such an operation works on one peer's disk, within a call of that daemon. It ends with the
// daemon, and no leader continues it.
func (k Kind) Inline() bool { return k == PoolMove || k == Import || k == Folder }

// Relocates tells whether such an operation only takes volumes to other peers.
func (k Kind) Relocates() bool { return k == Move || k == Drain || k == Rebalance }

// Step is a step of a plan. The zero value comes before the first.
type Step string

// The steps, in their order.
const (
	Lock      Step = "lock"
	CopyAhead Step = "copy-ahead"
	StopPods  Step = "stop-pods"
	Commit    Step = "commit"
	Release   Step = "release"
)

// Onwards returns the step and those after it.
func (s Step) Onwards() []Step {
	all := []Step{Lock, CopyAhead, StopPods, Commit, Release}
	return all[max(slices.Index(all, s), 0):]
}

// Position is how far an operation is.
type Position struct {
	Step Step `json:"step,omitempty"`
	// Failure is why Step has failed. Only the release is left then.
	Failure string `json:"failure,omitempty"`
}

// Status is what clients see of an operation.
type Status struct {
	ID    string `json:"id"`
	Kind  Kind   `json:"kind"`
	Title string `json:"title"`
	Position
	// User has submitted it. It is empty if an object of the API asks for it.
	User string `json:"user"`
	// Claims are locked until it has ended. Each is NAMESPACE/NAME.
	Claims  []string   `json:"claims,omitempty"`
	Started time.Time  `json:"started"`
	Ended   *time.Time `json:"ended,omitempty"`
	Error   string     `json:"error,omitempty"`
	// Cancelled says that somebody has asked it to end. It may succeed all the same.
	Cancelled bool `json:"cancelled,omitempty"`
	// Irrevocable is why it cannot be cancelled; "": it can.
	Irrevocable string `json:"irrevocable,omitempty"`
	// Lines are its newest steps, for a person.
	Lines []string `json:"lines"`
	// Notes are what a person has to know even if all went well.
	Notes []string `json:"notes,omitempty"`
	// Waiting is what holds it up now.
	Waiting string    `json:"waiting,omitempty"`
	Reading *Progress `json:"reading,omitempty"`
}

// Progress is how far an operation is through a file or a volume.
type Progress struct {
	Label string `json:"label"`
	Bytes int64  `json:"bytes"`
	Total int64  `json:"total,omitempty"` // 0: it is not known
}

// Operation is the stored record.
type Operation struct {
	Status
	// Spec is all that the function of its kind needs, on any peer.
	Spec json.RawMessage `json:"spec,omitempty"`
	// As has the rights of User.
	As user.DefaultInfo `json:"as,omitzero"`
	// Locks name what else it has to itself, beside its claims.
	Locks []string `json:"locks,omitempty"`
	// Urgent operations end an outage, so they do not wait for those that relocate or are inline. These make way.
	Urgent bool `json:"urgent,omitempty"`
	// Peer has accepted it. That peer runs it while it is Pinned, for a file that the leader may not reach.
	Peer   string `json:"peer,omitempty"`
	Pinned bool   `json:"pinned,omitempty"`
	// Seen says that a person was told how it has ended.
	Seen bool `json:"seen,omitempty"`
}

// New returns an operation with a spec, which must be encodable as JSON.
func New(kind Kind, title string, spec any, claims ...string) Operation {
	encoded, err := json.Marshal(spec)
	if err != nil {
		panic(err)
	}
	return Operation{Status: Status{Kind: kind, Title: title, Claims: claims}, Spec: encoded}
}

// Request names a request in an object of the API: a Node, a Checkpoint, or the state of rebalancing.
type Request struct {
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	// ID tells it from other requests in that object.
	ID string `json:"id"`
}

// For returns the operation of a request, which is its spec. Each leader gets the same ID for it.
func For(kind Kind, title string, request Request, claims ...string) Operation {
	op := New(kind, title, request, claims...)
	op.ID = Digest(string(kind), string(op.Spec))
	return op
}

// Digest is a short ID that follows from some texts.
func Digest(texts ...string) string {
	return fmt.Sprintf("%.5x", sha256.Sum256([]byte(strings.Join(texts, "\x00"))))
}

// Conflict returns a [*Busy] if one of the others holds a lock that o needs. shown names a claim in it.
func (o Operation) Conflict(others []Operation, shown func(claim string) string) error {
	for _, other := range others {
		if other.ID == o.ID || other.Ended != nil || o.Urgent && (other.Kind.Relocates() || other.Kind.Inline()) {
			continue
		}
		for _, claim := range o.Claims {
			if slices.Contains(other.Claims, claim) {
				return &Busy{Lock: "claim " + shown(claim), Holder: other.Status}
			}
		}
		for _, lock := range o.Locks {
			if slices.Contains(other.Locks, lock) {
				return &Busy{Lock: lock, Holder: other.Status}
			}
		}
	}
	return nil
}

// Busy is that another operation holds a lock.
type Busy struct {
	Lock   string
	Holder Status
}

func (b *Busy) Error() string {
	text := fmt.Sprintf("%s is locked by the operation %q: `rookery operations wait %s` waits for that",
		b.Lock, b.Holder.Title, b.Holder.ID)
	if b.Holder.Irrevocable == "" && !b.Holder.Cancelled {
		text += fmt.Sprintf(", and `rookery operations cancel %s` ends it", b.Holder.ID)
	}
	return text
}
