package copies

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/copies/scrub"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// sumsSuffix ends the name of the file with a volume's checksums, for a store without [engine.Checksums].
const sumsSuffix = ".sums"

// mender scrubs one volume. It replaces only damaged blocks, and only by those of the same snapshot on another peer. So
// two peers that have different damage mend each other.
type mender struct {
	*scrubber
	name string
	slow bool
}

// run notes damage before it mends any, and takes that back only when all has been read again.
func (m mender) run(ctx context.Context) (found inventory.Damage, err error) {
	before, record := m.lookup(m.name)
	found.Claim = cmp.Or(before.About.Claim, m.name)
	scan, err := m.scan(ctx)
	if err != nil || len(scan.Flaws) == 0 {
		return found, err
	}
	tell := func(reason, what string) {
		message := fmt.Sprintf("Files of the volume on %s %s: %s", m.cfg.Peer, what, found.Files)
		m.cfg.Log.Warn("news of a volume", "volume", m.name, "reason", reason, "message", message)
		m.registry.tell(record, lifecycle.Event{Reason: reason, Message: message, Warning: true})
	}
	if found.Files = scan.Files(); found.Files != before.Damaged {
		tell("Damaged", "are damaged")
	}
	var unmended error
	progress := false
	for _, flaw := range scan.Flaws {
		err := m.steady(ctx, func(ctx context.Context) error { return m.mend(ctx, flaw) })
		progress, unmended = progress || err == nil, cmp.Or(unmended, err)
		if ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) {
			break
		}
	}
	if m.slow = false; progress {
		scan, err = m.scan(ctx)
	}
	if err == nil && len(scan.Flaws) == 0 {
		tell("Mended", "were damaged, and were repaired from another peer")
	} else {
		found.Unmended = printable.Line(cmp.Or(unmended, err, errors.New("more damage was found afterwards")).Error())
	}
	return found, err
}

// steady calls do while no snapshot is received, or waits for its commit: that would have inherited the head's damage.
func (m mender) steady(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience/2) // a sender waits meanwhile
	defer cancel()
	mine := &receipt{done: make(chan struct{}), stop: func() error { return nil }}
	for {
		begun := false
		m.inspect(func(v *lifecycle.View) {
			l, r := v.Local[m.name], recordOf(v, m.name)
			uncommitted := r != nil && r.Primary() != v.Self && slices.Index(l.Snapshots, l.Head.Snapshot) < len(l.Snapshots)-1
			begun = !uncommitted && m.receiver.beginReceipt(m.name, mine) == nil
		})
		if begun {
			break
		}
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("wait for the end of a transfer: %w", ctx.Err())
		}
	}
	defer m.receiver.endReceipt(m.name, mine)
	return do(ctx)
}

// scan reads a snapshot of the volume, and notes in the ledger what is damaged.
func (m mender) scan(ctx context.Context) (scan *scrub.Scan, err error) {
	d, err := m.disk()
	if err != nil {
		return nil, err
	}
	reading, id := readPrefix+strings.ToLower(rand.Text()), ""
	defer func() { err = errors.Join(err, d.Store.Remove(context.WithoutCancel(ctx), reading)) }()
	verified := m.shelf.engine(m.name).Checksums != nil
	clone := func(context.Context) (err error) {
		if l, _ := m.lookup(m.name); l.Files && !(verified && l.Writable) {
			id = l.Head.Snapshot // no pod is frozen for a new one
		}
		id, err = cloneSnapshot(ctx, m, d.Store, m.name, id, reading)
		return err
	}
	if l, _ := m.lookup(m.name); l.Damaged == "" {
		err = clone(ctx)
	} else {
		err = m.steady(ctx, clone)
	}
	if err != nil {
		return nil, err
	}
	dir, err := m.shelf.snapshotPath(reading, id)
	if scan = (&scrub.Scan{Slow: m.slow}); err == nil && verified {
		err = scan.Tree(ctx, dir, false)
	} else if err == nil {
		err = m.compare(ctx, scan, dir)
	}
	if err != nil {
		return nil, err
	}
	if l, _ := m.lookup(m.name); l.Damaged != "" && len(scan.Flaws) == 0 {
		m.remember(func(memory lifecycle.Memories) { memory.Cured(m.name) })
	}
	return scan, m.holding(ctx, func() error { return d.Ledger.NoteDamage(m.name, scan.Files()) }, m.name)
}

// compare holds a snapshot against the checksums of the last scan, and the files too: these have blocks of their own.
func (m mender) compare(ctx context.Context, scan *scrub.Scan, snapshot string) (err error) {
	sums := filepath.Join(m.cfg.Dir, m.name+sumsSuffix)
	if scan.Before, err = scrub.ReadSums(sums); err != nil {
		return err
	}
	scan.After = scrub.Sums{}
	if err := scan.Tree(ctx, snapshot, false); err != nil {
		return err
	}
	files, err := m.shelf.opened().Path(m.name)
	if err == nil {
		err = scan.Tree(ctx, files, true)
	}
	if err != nil && !errors.Is(err, volume.ErrMissing) {
		return err
	}
	return scan.After.Write(sums)
}

func (m mender) donors() (all []lifecycle.Donor) {
	m.inspect(func(v *lifecycle.View) { all = lifecycle.Donors(v, m.name) })
	return all
}

// mend takes a flaw's blocks from the first donor that has them.
func (m mender) mend(ctx context.Context, flaw scrub.Flaw) error {
	if flaw.Length == 0 {
		return errors.New("it is a directory, or a file that pods use on a peer without btrfs")
	}
	err := errors.New("no peer that has the same snapshot is reachable")
	for _, donor := range m.donors() {
		var got donation
		if err = m.remote.call(ctx, donor.Peer, "blocks", blocks{m.name, donor.Snapshot, []byte(flaw.Path), flaw}, &got); err == nil {
			err = m.holding(ctx, func() error { return m.write(ctx, donor, flaw, got.Data) }, m.name)
		}
		if err == nil {
			return nil
		}
		err = fmt.Errorf("%q cannot be fetched from %s: %w", flaw.Path, donor.Peer, err)
	}
	return err
}

// write puts a donor's blocks in their place. The caller holds the volume.
func (m mender) write(ctx context.Context, donor lifecycle.Donor, flaw scrub.Flaw, data []byte) error {
	snapshot, err := m.shelf.snapshotPath(m.name, donor.Snapshot)
	sums := m.shelf.engine(m.name).Checksums
	switch {
	case err != nil:
		return err
	case !slices.Contains(m.donors(), donor) || flaw.Version != "" && !donor.Files:
		return errors.New("the volume has changed meanwhile")
	case sums == nil && flaw.Version == "":
		return flaw.Overwrite(snapshot, data)
	case !donor.Files:
		return sums.Amend(m.name, donor.Snapshot, func(dir string) error { return flaw.Replace(dir, "", data) })
	case m.cfg.Freeze == nil:
		return errors.New("pods cannot be frozen here")
	}
	files, err := m.shelf.opened().Path(m.name)
	if err != nil {
		return err
	}
	thaw, _, err := m.cfg.Freeze(ctx, m.name)
	if err != nil {
		return fmt.Errorf("freeze its pods: %w", err)
	}
	if sums == nil {
		return errors.Join(flaw.Overwrite(files, data), thaw())
	}
	return errors.Join(flaw.Replace(files, snapshot, data), thaw())
}
