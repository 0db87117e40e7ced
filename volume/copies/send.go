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

	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/volume"
)

// send makes sure that a peer has a snapshot. origin is the volume that this one was made of; "": none.
func (s *sender) send(ctx context.Context, t *transfer, to route, id, origin string) error {
	d, err := s.disk()
	if err != nil {
		return err
	}
	store := d.Store
	theirs, err := s.remote.snapshots(ctx, to.peer, to.volume)
	if err != nil {
		return err
	}
	if restored := s.restoredFrom(to.volume); restored != "" {
		ours, err := store.Snapshots(to.volume)
		if err != nil {
			return err
		}
		if common(ours, theirs, "") == "" { // what they have was replaced
			theirs, origin = nil, restored
		}
	}
	if len(theirs) == 0 && origin != "" {
		if theirs, err = s.shareOrigin(ctx, to, store, origin, id); err != nil {
			s.cfg.Log.Info("a volume is not sent as the difference from its origin",
				"volume", to.volume, "peer", to.peer, "err", err)
		}
	}
	ours, err := store.Snapshots(to.volume)
	if err != nil {
		return err
	}
	if last := s.last(to); !has(theirs, id) && (last.id == "" || last.half != "") {
		got, err := s.sendRest(ctx, t, to, store, ours)
		if err != nil {
			return err
		}
		if theirs = append(theirs, got...); last.half != "" && len(got) == 0 && s.damagedOnlyThere(to) {
			theirs = nil // a difference cannot be written into a bad block
		}
	}
	switch shared := common(ours, theirs, ""); {
	case has(theirs, id):
	case shared != "":
		err = s.sendOwn(ctx, t, to, store, id, shared)
	default:
		err = s.sendFirst(ctx, t, to, store, id, len(theirs))
	}
	if err == nil {
		s.note(to, sent{id: id})
	}
	return err
}

// sendOwn sends a snapshot as the difference from another one of its volume; "": all of it.
func (s *sender) sendOwn(ctx context.Context, t *transfer, to route, store volume.Snapshotter, id, from string) error {
	s.note(to, sent{id: from, half: id})
	return s.post(ctx, t, to, id, false, func(ctx context.Context, w io.Writer, _ func(int)) error {
		return store.Send(ctx, to.volume, id, from, w)
	})
}

// mostStrays is how many snapshots a peer may have of a volume that is given one more as a base. An earlier version
// keeps the base of each attempt that fails, until one succeeds.
const mostStrays = 8

// sendFirst sends a snapshot to a peer whose volume has no base for it, and so many other snapshots.
func (s *sender) sendFirst(
	ctx context.Context, t *transfer, to route, store volume.Snapshotter, id string, strays int,
) error {
	s.note(to, sent{half: id})
	from, err := s.history.nearest(ctx, to, id)
	if err != nil {
		return err
	}
	if from.id == id {
		return s.history.share(ctx, to, from)
	}
	if err := s.vouch(ctx, to.volume, id); err != nil {
		return err
	}
	if from.id == "" || strays >= mostStrays {
		return s.sendOwn(ctx, t, to, store, id, "")
	}
	if err := s.history.share(ctx, to, from); err != nil {
		return err
	}
	s.note(to, sent{id: from.id, half: id})
	return s.post(ctx, t, to, id, false, func(ctx context.Context, w io.Writer, _ func(int)) error {
		return s.history.write(ctx, store, base{to.volume, id}, from, w)
	})
}

// restoredFrom names the data that a volume went back to last; "": none. Peers that have that too get only the difference.
func (s *sender) restoredFrom(name string) string {
	if _, r := s.lookup(name); r != nil && strings.HasPrefix(r.RestoredFrom(), volume.ContentPrefix) {
		return r.RestoredFrom()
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
func (s *sender) shareOrigin(
	ctx context.Context, to route, store volume.Snapshotter, origin, id string,
) ([]volume.Snapshot, error) {
	theirs, err := s.remote.snapshots(ctx, to.peer, origin)
	if err != nil {
		return nil, err
	}
	var shared volume.Snapshot
	err = s.holding(ctx, func() error {
		ours, err := store.Snapshots(origin)
		if err != nil {
			return err
		}
		own, err := volume.ParseSnapshot(id)
		if err != nil || slices.Contains(theirs, own) {
			shared = own
			return err
		}
		if shared, err = volume.ParseSnapshot(common(ours, theirs, id)); err != nil {
			return nil // they have none in common
		}
		s.note(to, sent{id: shared.ID})
		return store.Clone(ctx, to.volume, origin, shared.ID)
	}, to.volume, origin)
	if err != nil || shared.ID == "" {
		return nil, err
	}
	if err := s.history.share(ctx, to, base{origin, shared.ID}); err != nil {
		return nil, err
	}
	return []volume.Snapshot{shared}, nil
}

// sendRest completes what a peer has of a snapshot that was cut off, and returns what it has got.
func (s *sender) sendRest(
	ctx context.Context, t *transfer, to route, store volume.Snapshotter, ours []volume.Snapshot,
) ([]volume.Snapshot, error) {
	part, err := s.remote.part(ctx, to)
	if err != nil || part == nil {
		return nil, err
	}
	if !has(ours, part.Snapshot) || part.Base != "" && !has(ours, part.Base) {
		return nil, nil
	}
	whole, err := volume.ParseSnapshot(part.Snapshot)
	if err != nil {
		return nil, err
	}
	s.note(to, sent{id: part.Base, half: whole.ID})
	s.cfg.Log.Info("a copy of a volume goes on where it was cut off", "volume", to.volume, "peer", to.peer, "after", part.Bytes)
	err = s.post(ctx, t, to, whole.ID, true, func(ctx context.Context, w io.Writer, skipped func(int)) error {
		return store.SendRest(ctx, to.volume, *part, w, skipped)
	})
	if errors.Is(err, volume.ErrOtherPart) {
		s.cfg.Log.Warn("a copy of a volume begins anew", "volume", to.volume, "peer", to.peer, "err", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s.note(to, sent{id: whole.ID})
	return []volume.Snapshot{whole}, nil
}

// post sends what write writes, and makes sure that the peer has the snapshot then. Before write begins to write
// it may take as long as it likes, and calls skipped for what it reads.
func (s *sender) post(
	ctx context.Context, t *transfer, to route, id string, resumed bool,
	write func(ctx context.Context, w io.Writer, skipped func(bytes int)) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, in := io.Pipe()
	defer out.Close()
	done := s.reading(to.volume)
	go func() {
		defer done()
		skip := &paced{ctx: ctx, line: s.line, t: t, local: true, began: time.Now()}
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
	count := &sending{route: to, whole: s.last(to).id == ""}
	t.sending.Store(count)
	defer t.sending.Store(nil)
	stream := &paced{Reader: stall.Reader(watched, io.TeeReader(body, count)), ctx: ctx, line: s.line, t: t, began: time.Now()}
	query := commitFollows
	if id == t.heads[to.volume].Snapshot { // else it is the rest of an older one
		query += "=" + url.QueryEscape(string(t.commit))
	}
	if count.whole && !resumed {
		query += fmt.Sprintf("&%s=%d", wholeBytes, s.used(to.volume))
	}
	if err := s.remote.ask(ctx, to.peer, http.MethodPost, to.volume+"/snapshots?"+query, stream, &got); err != nil {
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
	return c.remote.snapshots(ctx, peer, name)
}

func (r remote) snapshots(ctx context.Context, peer, name string) (all []volume.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err = r.ask(ctx, peer, http.MethodGet, name+"/snapshots", nil, &all)
	return all, err
}

// part is what a peer has of a snapshot whose transfer was cut off; nil: nothing. A transfer to there ends.
func (r remote) part(ctx context.Context, to route) (part *volume.Part, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err = r.ask(ctx, to.peer, http.MethodPost, to.volume+"/part", nil, &part)
	return part, err
}

// damagedOnlyThere tells whether a copy is known to be damaged, and this peer's data is not.
func (s *sender) damagedOnlyThere(to route) bool {
	l, record := s.lookup(to.volume)
	return record != nil && l.Damaged == "" && slices.Contains(record.Damaged, to.peer)
}
