// Package rotation exchanges the cluster's CA for a new one while everything runs: what the store says of it, what the leader
// decides, and what each peer does. How the new CA's key reaches the other peers is up to package peer; it never gets into the
// store.
//
// See docs/design/identity.md.
package rotation

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// RecordKey is the store's key of [Record].
const RecordKey = "/rookery/authorities"

// Step is how far a rotation is.
type Step string

// The steps. No peer shows a certificate of the new CA before all living ones accept it, and none refuses one of the CA before
// while a living one shows that.
const (
	Spread   Step = "spread"   // every peer gets the new CA, and accepts both
	Exchange Step = "exchange" // every peer shows certificates of the new CA, and accepts both
	Done     Step = "done"     // the CA before is not accepted any more
)

// Record is what the cluster wants of its CAs. There is none while it has the one that it was made with.
type Record struct {
	Step Step `json:"step"`
	// CA is the newest, PEM; Before the one that it follows, until that ends.
	CA     string `json:"ca"`
	Before string `json:"before,omitempty"`
	// Bridges are PEM certificates of CAs by those before them, the newest first.
	Bridges []string `json:"bridges,omitempty"`
	// Until is when the CA before may end; zero: as soon as all is exchanged.
	Until time.Time `json:"until,omitzero"`
	// First is the pin of the CA that the cluster was made with, by which its backups know it.
	First string `json:"first"`
}

// Certificates are the CAs that every peer is to accept now, as [identity.Identity.SetAuthorities] takes them.
func (r Record) Certificates() []byte {
	var all []string
	switch r.Step {
	case Spread:
		all = append([]string{r.Before, r.CA}, r.Bridges[min(1, len(r.Bridges)):]...) // the first one leads to CA, which does not sign yet
	case Exchange:
		all = append([]string{r.CA, r.Before}, r.Bridges...)
	default:
		all = append([]string{r.CA}, r.Bridges...)
	}
	return []byte(strings.Join(all, ""))
}

// Peer is one of the cluster, as its record and gossip have it.
type Peer struct {
	Name  string
	Alive bool
	Mark  string // see [identity.Identity.AuthoritiesMark]
}

// behind are the peers that have not done yet what the record says: living ones, and others, who do it when they are back.
func (r Record) behind(peers []Peer) (living, off []string) {
	mark := identity.MarkAuthorities(r.Certificates())
	for _, p := range peers {
		switch {
		case p.Mark == mark:
		case p.Alive:
			living = append(living, p.Name)
		default:
			off = append(off, p.Name)
		}
	}
	return living, off
}

// lost tells whether no peer has the new CA's key: the machine where it was made is gone, before another one asked for it.
func (r Record) lost(peers []Peer) bool {
	living, off := r.behind(peers)
	return r.Step == Spread && len(living)+len(off) == len(peers)
}

// settle is how long a step lasts at least once every peer has done it. Programs that read the CAs in ConfigMaps are to have the new
// one before it counts; and before the CA before ends, with the tokens of its time, pods have read their new tokens: client-go
// does so every minute.
func (s Step) settle() time.Duration {
	if s == Exchange {
		return 90 * time.Second
	}
	return 10 * time.Second
}

// next decides what the leader does: the step that is due, or in what time to look again (0: at the next change). steady is for how long
// every living peer has done what the record says.
func (r Record) next(peers []Peer, steady time.Duration, now time.Time) (Step, time.Duration) {
	living, _ := r.behind(peers)
	switch {
	case r.Step != Spread && r.Step != Exchange:
		return r.Step, 0
	case len(living) > 0:
		return r.Step, time.Second // somebody of them may die
	case steady < r.Step.settle():
		return r.Step, r.Step.settle() - steady
	case r.Step == Spread:
		return Exchange, 0
	case now.Before(r.Until):
		return r.Step, r.Until.Sub(now)
	}
	return Done, 0
}

// Store is what this package needs of [raftstore.Store].
type Store interface {
	Get(key string) (*raftstore.KV, int64)
	Txn(ctx context.Context, txn raftstore.Txn) (raftstore.Result, error)
	Sync(ctx context.Context) error
}

// read returns nil if there is no record.
func read(store Store) (*Record, *raftstore.KV, error) {
	kv, _ := store.Get(RecordKey)
	if kv == nil {
		return nil, nil, nil
	}
	var r Record
	if err := json.Unmarshal(kv.Value, &r); err != nil {
		return nil, nil, fmt.Errorf("read what the cluster's CAs are: %w", err)
	}
	return &r, kv, nil
}

// write is false if the record is not the one any more that old is.
func write(ctx context.Context, store Store, old *raftstore.KV, r Record) (bool, error) {
	value, err := json.Marshal(r)
	if err != nil {
		return false, fmt.Errorf("encode what the cluster's CAs are: %w", err)
	}
	op := raftstore.Op{Key: RecordKey, Kind: raftstore.Put, Value: value}
	if old != nil {
		op.If = old.ModRevision
	}
	res, err := store.Txn(ctx, raftstore.Txn{op})
	if err != nil {
		return false, fmt.Errorf("record the cluster's CAs: %w", err)
	}
	return res.Applied, nil
}

// First is the pin of the CA that the cluster of store was made with, in hexadecimal; "" if it still has that.
func First(store Store) (string, error) {
	r, _, err := read(store)
	if r == nil || err != nil {
		return "", err
	}
	return r.First, nil
}
