package copies

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/volume/copies/scrub"
	"github.com/rundigitalplatform/rookery/volume/damage"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// blocks asks a peer for what a snapshot has in the place of a flaw.
type blocks struct {
	Volume   string     `json:"volume"`
	Snapshot string     `json:"snapshot"`
	Path     []byte     `json:"path"` // the flaw's, which need not be UTF-8
	Flaw     scrub.Flaw `json:"flaw"`
}

// donation is the answer.
type donation struct {
	Data []byte `json:"data"`
}

func (s *scrubber) donate(_ context.Context, q blocks) (any, error) {
	l, _ := s.lookup(q.Volume)
	if s.shelf.engine(q.Volume).Checksums == nil && q.Flaw.Sum == nil && l.Damaged != "" {
		return nil, errors.New("its data is damaged too")
	}
	dir, err := s.shelf.snapshotPath(q.Volume, q.Snapshot)
	if err != nil {
		return nil, err
	}
	q.Flaw.Path = string(q.Path)
	data, err := q.Flaw.Read(dir)
	rotten := damage.Is(err)
	if err == nil && q.Flaw.Sum == nil { // else the peer that asks can tell
		rotten, err = s.checksums(q.Volume).Refute(q.Flaw, dir)
	}
	if rotten {
		err = errors.New("that version of it is damaged there too")
	}
	return donation{data}, err
}

// checksums are those of the last scrub of a volume; there are none on btrfs.
func (s *scrubber) checksums(name string) scrub.Sums {
	sums, err := scrub.ReadSums(filepath.Join(s.cfg.Dir, name+sumsSuffix))
	if err != nil { // the next scrub makes that a problem
		s.cfg.Log.Warn("data is sent without being checked", "volume", name, "err", err)
	}
	return sums
}

// vouch holds a snapshot against those checksums before a peer gets all of it: that peer would take rot for data.
func (s *scrubber) vouch(ctx context.Context, name, id string) error {
	scan := scrub.Scan{Before: s.checksums(name), After: scrub.Sums{}}
	if len(scan.Before) == 0 {
		return nil
	}
	dir, err := s.shelf.snapshotPath(name, id)
	if err == nil {
		err = scan.Tree(ctx, dir, false)
	}
	if err != nil || len(scan.Flaws) == 0 {
		return err
	}
	select {
	case s.requests <- scrubRequest{[]string{name}, make(chan inventory.Scrub, 1)}:
	default: // the next try asks again
	}
	return fmt.Errorf("files on %s are damaged: %s", s.cfg.Peer, scan.Files())
}
