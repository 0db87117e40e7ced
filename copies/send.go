package copies

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/leaf/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/leaf/stall"
	"github.com/rundigitalplatform/rookery/volume"
)

// send makes sure that a peer has a snapshot. origin is the volume that this one was made of; "": none.
func (c *Copier) send(ctx context.Context, t *transfer, to route, id, origin string) error {
	store, err := c.Disk()
	if err != nil {
		return err
	}
	theirs, err := c.Snapshots(ctx, to.peer, to.volume)
	if err != nil {
		return err
	}
	if restored := c.restoredFrom(to.volume); restored != "" {
		ours, err := store.Snapshots(to.volume)
		if err != nil {
			return err
		}
		if common(ours, theirs, "") == "" { // what they have was replaced
			theirs, origin = nil, restored
		}
	}
	if len(theirs) == 0 && origin != "" {
		if theirs, err = c.shareOrigin(ctx, to, store, origin, id); err != nil {
			c.cfg.Log.Info("all of a volume is sent that the peer has a part of", "volume", to.volume, "peer", to.peer, "err", err)
		}
	}
	ours, err := store.Snapshots(to.volume)
	if err != nil {
		return err
	}
	has := func(s volume.Snapshot) bool { return s.ID == id }
	if last := c.last(to); !slices.ContainsFunc(theirs, has) && (last.id == "" || last.half != "") {
		got, err := c.sendRest(ctx, t, to, store, ours)
		if err != nil {
			return err
		}
		if theirs = append(theirs, got...); last.half != "" && len(got) == 0 && c.damagedOnlyThere(to) {
			theirs = nil // a difference cannot be written into a bad block
		}
	}
	if !slices.ContainsFunc(theirs, has) {
		base := common(ours, theirs, "")
		c.note(to, sent{id: base, half: id})
		if base == "" {
			if err := c.vouch(ctx, to.volume, id); err != nil {
				return err
			}
		}
		err = c.post(ctx, t, to, id, func(ctx context.Context, w io.Writer, _ func(int)) error {
			return store.Send(ctx, to.volume, id, base, w)
		})
	}
	if err == nil {
		c.note(to, sent{id: id})
	}
	return err
}

// restoredFrom names the data that a volume went back to last; "": none. Peers that have that too get only the difference.
func (c *Copier) restoredFrom(name string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.state.records.byName[name]; s != nil && strings.HasPrefix(s.RestoredFrom(), volume.ContentPrefix) {
		return s.RestoredFrom()
	}
	return ""
}

// common is the newest snapshot of two lists, up to one; "": there is none, or no such bound.
func common(ours, theirs []volume.Snapshot, upTo string) (id string) {
	for _, s := range ours {
		if slices.Contains(theirs, s) && (upTo == "" || s.ID <= upTo) {
			id = s.ID
		}
	}
	return id
}

// shareOrigin gives a new volume, here and at a peer, a snapshot that both have of its origin, and returns that. Then only
// the difference is sent.
func (c *Copier) shareOrigin(ctx context.Context, to route, store volume.Snapshotter, origin, id string) ([]volume.Snapshot, error) {
	theirs, err := c.Snapshots(ctx, to.peer, origin)
	if err != nil {
		return nil, err
	}
	var base volume.Snapshot
	err = c.holding(ctx, func() error {
		ours, err := store.Snapshots(origin)
		if err != nil {
			return err
		}
		own, err := volume.ParseSnapshot(id)
		if err != nil || slices.Contains(theirs, own) {
			base = own
			return err
		}
		if base, err = volume.ParseSnapshot(common(ours, theirs, id)); err != nil {
			return nil // they have none in common
		}
		c.note(to, sent{id: base.ID})
		return store.Clone(ctx, to.volume, origin, base.ID)
	}, to.volume, origin)
	if err != nil || base.ID == "" {
		return nil, err
	}
	if err := c.call(ctx, to.peer, to.volume+"/clone/"+url.PathEscape(origin)+"/"+base.ID, nil, new(struct{})); err != nil {
		return nil, err
	}
	return []volume.Snapshot{base}, nil
}

// sendRest completes what a peer has of a snapshot that was cut off, and returns what it has got.
func (c *Copier) sendRest(ctx context.Context, t *transfer, to route, store volume.Snapshotter, ours []volume.Snapshot) ([]volume.Snapshot, error) {
	part, err := c.part(ctx, to)
	if err != nil || part == nil {
		return nil, err
	}
	has := func(id string) bool {
		return slices.ContainsFunc(ours, func(s volume.Snapshot) bool { return s.ID == id })
	}
	if !has(part.Snapshot) || part.Base != "" && !has(part.Base) {
		return nil, nil
	}
	whole, err := volume.ParseSnapshot(part.Snapshot)
	if err != nil {
		return nil, err
	}
	c.note(to, sent{id: part.Base, half: whole.ID})
	c.cfg.Log.Info("a copy of a volume goes on where it was cut off", "volume", to.volume, "peer", to.peer, "after", part.Bytes)
	err = c.post(ctx, t, to, whole.ID, func(ctx context.Context, w io.Writer, skipped func(int)) error {
		return store.SendRest(ctx, to.volume, *part, w, skipped)
	})
	if errors.Is(err, volume.ErrOtherPart) {
		c.cfg.Log.Warn("a copy of a volume begins anew", "volume", to.volume, "peer", to.peer, "err", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c.note(to, sent{id: whole.ID})
	return []volume.Snapshot{whole}, nil
}

// post sends what write writes, and makes sure that the peer has the snapshot then. Before write begins to write
// it may take as long as it likes, and calls skipped for what it reads.
func (c *Copier) post(ctx context.Context, t *transfer, to route, id string, write func(ctx context.Context, w io.Writer, skipped func(bytes int)) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, in := io.Pipe()
	defer out.Close()
	go func() {
		skip := &paced{ctx: ctx, line: c.line, t: t, local: true, began: time.Now()}
		in.CloseWithError(write(ctx, in, skip.pass))
	}()
	body := bufio.NewReaderSize(out, 64<<10)
	if _, err := body.Peek(1); err != nil {
		return err
	}
	watched, stop := stall.Watch(ctx, patience)
	defer stop()
	context.AfterFunc(watched, cancel) // ends write too
	var got volume.Snapshot
	count := &sending{route: to, whole: c.last(to).id == ""}
	t.sending.Store(count)
	defer t.sending.Store(nil)
	stream := &paced{Reader: stall.Reader(watched, io.TeeReader(body, count)), ctx: ctx, line: c.line, t: t, began: time.Now()}
	if err := c.ask(ctx, to.peer, http.MethodPost, to.volume+"/snapshots?"+commitFollows, stream, &got); err != nil {
		return errors.Join(err, context.Cause(watched))
	}
	if got.ID != id {
		return fmt.Errorf("it got the snapshot %s instead of %s", got.ID, id)
	}
	return nil
}

// patience is how long a peer may take for an answer, or for the next part of a snapshot.
const patience = 30 * time.Second

// Snapshots are those that a peer has of a volume, oldest first.
func (c *Copier) Snapshots(ctx context.Context, peer, name string) (all []volume.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err = c.ask(ctx, peer, http.MethodGet, name+"/snapshots", nil, &all)
	return all, err
}

// part is what a peer has of a snapshot whose transfer was cut off; nil: nothing. A transfer to there ends.
func (c *Copier) part(ctx context.Context, to route) (part *volume.Part, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err = c.ask(ctx, to.peer, http.MethodPost, to.volume+"/part", nil, &part)
	if status := peerhttp.Status(err); status != 0 && status != http.StatusConflict {
		return nil, nil // a peer of an earlier version keeps none
	}
	return part, err
}
