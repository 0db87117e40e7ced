package copies

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

// commitFollows is in the query of a snapshot, which counts only after a commit. Its value may announce that commit.
// 0.5.0 commits a snapshot at once if the query lacks it.
const commitFollows = "commit"

// Handler answers the other peers, below [Prefix]. The caller lets in nobody else.
func (c *Copier) Handler() http.Handler {
	mux := http.NewServeMux()
	handle := func(method, path string, answer func(w http.ResponseWriter, r *http.Request, name string) (any, error)) {
		mux.HandleFunc(method+" "+Prefix+path, func(w http.ResponseWriter, r *http.Request) {
			v, err := answer(w, r, r.PathValue("name"))
			c.reply(w, v, err)
		})
	}
	handle("GET", "room", func(http.ResponseWriter, *http.Request, string) (any, error) { return c.cfg.Room() })
	handle("POST", "commit", asked(func(ctx context.Context, commit lifecycle.Commit) (any, error) {
		return struct{}{}, c.receiver.commit(ctx, commit)
	}))
	handle("POST", "admit", asked(c.receiver.admit))
	handle("POST", "started", asked(c.greeted))
	handle("POST", "heads", asked(func(ctx context.Context, names []string) (any, error) { return c.heads(ctx, names) }))
	handle("POST", "inventory", asked(func(ctx context.Context, sizes bool) (any, error) { return c.inventory(ctx, sizes) }))
	handle("POST", "discard", asked(func(ctx context.Context, id string) (any, error) { return struct{}{}, c.discard(ctx, id) }))
	handle("POST", "capture", asked(func(ctx context.Context, s captureStep) (any, error) { return c.capturer.step(ctx, s) }))
	handle("POST", "scrub", func(_ http.ResponseWriter, r *http.Request, _ string) (any, error) {
		return c.Scrub(r.Context(), c.cfg.Peer, r.URL.Query()["volume"]...)
	})
	handle("POST", "vacate", asked(func(ctx context.Context, claims []string) (any, error) {
		return c.Vacate(ctx, c.cfg.Peer, claims)
	}))
	mux.HandleFunc("POST "+Prefix+"journal", func(w http.ResponseWriter, r *http.Request) {
		if err := c.mirrored.receive(w, r); err != nil {
			c.reply(w, nil, err)
		}
	})
	handle("POST", "blocks", asked(c.scrubs.donate))
	handle("GET", "{name}/snapshots", func(_ http.ResponseWriter, _ *http.Request, name string) (any, error) {
		return c.receiver.snapshotsHere(name)
	})
	handle("POST", "{name}/snapshots", func(w http.ResponseWriter, r *http.Request, name string) (any, error) {
		defer c.receiver.receipt(name, w)()
		return c.receiver.receive(r, name)
	})
	handle("POST", "{name}/part", func(w http.ResponseWriter, _ *http.Request, name string) (any, error) {
		defer c.receiver.receipt(name, w)()
		return c.receiver.partHere(name)
	})
	handle("POST", "{name}/clone/{from}/{snapshot}", func(_ http.ResponseWriter, r *http.Request, name string) (any, error) {
		return struct{}{}, c.receiver.clone(r.Context(), name, r.PathValue("from"), r.PathValue("snapshot"))
	})
	handle("POST", "{name}/move/{peer}", func(_ http.ResponseWriter, r *http.Request, name string) (any, error) {
		return struct{}{}, c.move(r.Context(), name, r.PathValue("peer"))
	})
	return mux
}

// asked answers a question that comes as JSON.
func asked[Q any](answer func(context.Context, Q) (any, error)) func(http.ResponseWriter, *http.Request, string) (any, error) {
	return func(w http.ResponseWriter, r *http.Request, _ string) (any, error) {
		var question Q
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAnswer)).Decode(&question); err != nil {
			return nil, err
		}
		return answer(r.Context(), question)
	}
}

// receiver takes the snapshots and commits of other peers.
type receiver struct {
	job

	mu       sync.Mutex
	receipts map[string]*receipt      // by volume
	noRoom   map[string]time.Duration // by volume: until when its snapshots are refused
}

// receipt is a snapshot that is being received.
type receipt struct {
	stop func() error
	done chan struct{}
}

// receipt lets a request be the only one that has to do with copies of a volume here. One before it is over for the
// sender, who does one at a time, and only this side has not heard of that yet: it ends.
func (rc *receiver) receipt(name string, w http.ResponseWriter) (done func()) {
	mine := &receipt{done: make(chan struct{}), stop: func() error { return http.NewResponseController(w).SetReadDeadline(time.Now()) }}
	for {
		before := rc.beginReceipt(name, mine)
		if before == nil {
			return func() { rc.endReceipt(name, mine) }
		}
		if err := before.stop(); err != nil {
			rc.cfg.Log.Warn("a transfer that was cut off cannot be ended", "volume", name, "err", err)
		}
		<-before.done
	}
}

// beginReceipt makes mine the receipt of a volume, unless there is one already, which it returns.
func (rc *receiver) beginReceipt(name string, mine *receipt) (before *receipt) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if before = rc.receipts[name]; before == nil {
		rc.receipts[name] = mine
	}
	return before
}

func (rc *receiver) receiving(name string) bool {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.receipts[name] != nil
}

func (rc *receiver) endReceipt(name string, mine *receipt) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	delete(rc.receipts, name)
	close(mine.done)
}

func (rc *receiver) partHere(name string) (*volume.Part, error) {
	d, err := rc.disk()
	if err != nil {
		return nil, err
	}
	return d.Store.Part(name)
}

func (c *Copier) reply(w http.ResponseWriter, v any, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(v); err != nil {
		c.cfg.Log.Debug("answer was not read", "err", err)
	}
}

func (rc *receiver) snapshotsHere(name string) ([]volume.Snapshot, error) {
	if rc.shelf.opened() == nil && !rc.cfg.Used() {
		return nil, nil
	}
	d, err := rc.disk()
	if err != nil {
		return nil, err
	}
	return d.Store.Snapshots(name)
}

// errStarting is the answer before the first plan.
var errStarting = errors.New("this peer has just been started")

// soon waits a moment for what this peer may not have heard or done yet: a sender is often ahead of it.
func (c *Copier) soon(ctx context.Context, check func(*lifecycle.View) error) error {
	ctx, cancel := context.WithTimeout(ctx, late)
	defer cancel()
	return c.await(ctx, func() (bool, error) {
		if !c.state.planned {
			return false, errStarting
		}
		err := check(c.view())
		return err == nil, err
	})
}

// receive takes a snapshot. It is kept beside the head until a commit, or until the next one comes.
func (rc *receiver) receive(r *http.Request, name string) (got volume.Snapshot, err error) {
	ctx := r.Context()
	if err := rc.soon(ctx, func(v *lifecycle.View) error { return lifecycle.Receivable(v, name) }); err != nil {
		return got, err
	}
	d, err := rc.disk()
	if err == nil {
		err = rc.expect(ctx, d, name, r.URL.Query().Get(commitFollows))
	}
	if err != nil {
		return got, err
	}
	whole, _ := strconv.ParseInt(r.URL.Query().Get(wholeBytes), 10, 64) // a difference has none
	if got, err = rc.receiveWithin(ctx, d.Store, name, whole, r.Body); err != nil {
		return got, err
	}
	err = rc.holding(ctx, func() error { return d.Trim(ctx, name, got.ID) }, name)
	if err != nil {
		rc.cfg.Log.Warn("old copies of a volume are not deleted", "volume", name, "err", err)
	}
	return got, nil
}

// expect prepares the ledger for a snapshot. announced is its commit as JSON; "": that is not known.
func (rc *receiver) expect(ctx context.Context, d ledger.Disk, name, announced string) error {
	if announced == "" {
		return d.Expect(name, false)
	}
	var commit lifecycle.Commit
	if err := json.Unmarshal([]byte(announced), &commit); err != nil {
		return fmt.Errorf("read the commit that is to follow: %w", err)
	}
	if _, has := commit.Heads[name]; !has {
		return fmt.Errorf("the commit that is to follow lacks the volume %s", name)
	}
	return rc.holding(ctx, func() error {
		expectable := false
		rc.inspect(func(v *lifecycle.View) { expectable = ledger.Expectable(v, name, commit) })
		return d.ExpectCommit(commit, expectable)
	}, slices.Collect(maps.Keys(commit.Heads))...)
}

// commit makes snapshots that this peer has its heads, if package lifecycle accepts that.
func (rc *receiver) commit(ctx context.Context, commit lifecycle.Commit) error {
	d, err := rc.disk()
	if err != nil {
		return err
	}
	names := slices.Collect(maps.Keys(commit.Heads))
	return rc.holding(ctx, func() error {
		var verdict error
		rc.inspect(func(v *lifecycle.View) { verdict = lifecycle.Accept(v, commit) })
		if err := d.Commit(commit, verdict); err != nil {
			return err
		}
		rc.remember(func(memory lifecycle.Memories) { memory.Received(commit, rc.now()) })
		for _, name := range names {
			if err := d.Trim(ctx, name); err != nil {
				rc.cfg.Log.Warn("old copies of a volume are not deleted", "volume", name, "err", err)
			}
		}
		return nil
	}, names...)
}

// clone gives a volume a snapshot that this peer has of another one.
func (rc *receiver) clone(ctx context.Context, name, from, id string) error {
	d, err := rc.disk()
	if err == nil {
		err = rc.soon(ctx, func(v *lifecycle.View) error { return lifecycle.Receivable(v, name) })
	}
	if err != nil {
		return err
	}
	return rc.holding(ctx, func() error {
		if err := d.Ledger.Settle(name); err != nil {
			return err
		}
		if err := d.Store.Clone(ctx, name, from, id); err != nil {
			return err
		}
		return d.Trim(ctx, name, id) // the base of an attempt that has failed
	}, name, from)
}
