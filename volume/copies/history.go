package copies

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/stream"
)

// base is a snapshot that a difference builds on, and the volume under whose name it is. The zero value is none.
type base struct{ volume, id string }

// history lets a volume and its restore points share their blocks on a peer that gets them anew: each is sent as the
// difference from another one that the peer has already.
type history struct{ job }

// nearest returns the best base for a snapshot among its volume's [lifecycle.Relatives].
func (h history) nearest(ctx context.Context, to route, id string) (base, error) {
	var relatives, origins []string
	h.inspect(func(v *lifecycle.View) { relatives, origins = lifecycle.Relatives(v, to.volume, to.peer) })
	if len(relatives)+len(origins) == 0 || h.shelf.engine(to.volume).Finder == nil {
		return base{}, nil
	}
	var heads map[string]lifecycle.Position
	names := slices.Concat(relatives, origins, []string{to.volume})
	if err := h.remote.call(ctx, to.peer, "heads", names, &heads); err != nil {
		return base{}, err
	}
	best := cmp.Or(h.among(relatives, heads, id), h.among(origins, heads, id))
	_, s := h.lookup(to.volume)
	if best.id != id && s != nil && slices.Contains(s.Cramped, to.peer) && heads[to.volume].Snapshot != "" {
		return base{}, nil // only for all files does the peer give up its outdated copy
	}
	return best, nil
}

// among returns the one of a peer's heads that is here too and is next after a snapshot, or else the last before it.
func (h history) among(names []string, heads map[string]lifecycle.Position, id string) (best base) {
	for _, name := range names {
		theirs := heads[name].Snapshot
		if l, _ := h.lookup(name); slices.Contains(l.Snapshots, theirs) && nearer(theirs, best.id, id) {
			best = base{name, theirs}
		}
	}
	return best
}

// nearer tells whether the snapshot a is a better base for id than b, which may be empty.
func nearer(a, b, id string) bool {
	if a >= id && b >= id {
		return a < b
	}
	return a > b
}

// share gives a peer's volume a snapshot that the peer has of another one.
func (h history) share(ctx context.Context, to route, from base) error {
	return h.remote.call(ctx, to.peer, to.volume+"/clone/"+url.PathEscape(from.volume)+"/"+from.id, nil, new(struct{}))
}

// write writes a snapshot as the difference from a relative's. It compares their files: btrfs would go by inode
// numbers, which mean nothing between snapshots that were received apart.
func (h history) write(ctx context.Context, store volume.Snapshotter, snapshot, from base, w io.Writer) (err error) {
	held := readPrefix + strings.ToLower(rand.Text()) // the relative may go on, or be deleted
	defer func() { err = errors.Join(err, store.Remove(context.WithoutCancel(ctx), held)) }()
	if _, err := cloneSnapshot(ctx, h, store, from.volume, from.id, held); err != nil {
		return err
	}
	before, missing := h.shelf.snapshotPath(held, from.id)
	dir, err := h.shelf.snapshotPath(snapshot.volume, snapshot.id)
	if err := errors.Join(missing, err); err != nil {
		return err
	}
	return stream.Difference(ctx, before, dir, func(r io.Reader) error { return stream.Whole(r, snapshot.id, from.id, w) })
}
