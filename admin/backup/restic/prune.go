package restic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/rundigitalplatform/rookery/internal/stall"
)

// Prune forgets the snapshots of those backups of a cluster that have expired, and deletes the data that no snapshot
// needs. expired gets [Job.Backup]. Snapshots of other clusters and programs stay, and those with the tag "keep".
func (r Repository) Prune(ctx context.Context, cluster string, expired func(backup string) bool) error {
	all, err := r.snapshots(ctx, "--host", cluster)
	if err != nil {
		return err
	}
	var old []string
	for _, s := range all {
		if name := s.tag(backupTag); name != "" && expired(name) && !slices.Contains(s.Tags, keepTag) {
			old = append(old, s.ID)
		}
	}
	for ids := range slices.Chunk(old, 1000) { // the length of a command line is limited
		if err := r.maintain(ctx, append([]string{"forget"}, ids...)...); err != nil {
			return err
		}
	}
	if err = r.maintain(ctx, "prune"); errors.Is(err, errFull) { // repacking takes room first
		err = r.maintain(ctx, "prune", "--max-repack-size", "0")
	}
	return err
}

// Check proves that all directories of all snapshots can be read, and that the packs with their data are there. It does
// not download the data: [Repository.Verify] does.
func (r Repository) Check(ctx context.Context) error { return r.maintain(ctx, "check", "--with-cache") }

// Part is the N-th of so many equal shares of a repository's data. N begins at 1, and Of is at most [MaxParts].
type Part struct {
	N, Of int
	Rate  int // at which it is read, in bytes a second
}

// MaxParts is restic's limit.
const MaxParts = 256

// ReadPart is [Repository.Check], and also downloads a part of the data to compare it with its hashes. If the repository
// can be reached and has errors, the error is [ErrDamaged].
func (r Repository) ReadPart(ctx context.Context, p Part) error {
	args := []string{"check", "--with-cache", fmt.Sprintf("--read-data-subset=%d/%d", p.N, p.Of),
		fmt.Sprint("--limit-download=", p.Rate>>10)}
	// Its lock would hold up other backups. Without it they may look like errors, so those are confirmed with it.
	if err := r.maintain(ctx, append(args, "--no-lock")...); err == nil || ctx.Err() != nil {
		return err
	}
	err := r.maintain(ctx, args...)
	if errors.Is(err, ErrDamaged) { // restic says so of downloads that fail, too
		if _, unreachable := r.id(ctx, "--no-lock"); unreachable != nil {
			return unreachable
		}
	}
	return err
}

// maintain runs a command for as long as it makes progress. An interrupted prune does no harm.
func (r Repository) maintain(ctx context.Context, args ...string) error {
	return r.whenUnlocked(ctx, func() error {
		ctx, stop := stall.Watch(ctx, stallTime)
		defer stop()
		return r.run(ctx, call{args: args, env: []string{reportProgress}, stdout: counters(ctx)})
	})
}

// counters takes lines such as "[0:10] 12.00%  3 / 25 packs repacked". A change after the time is progress.
func counters(ctx context.Context) io.Writer {
	last := ""
	return &lineWriter{each: func(line []byte) {
		if count := string(line[bytes.IndexByte(line, ']')+1:]); count != last {
			last = count
			stall.Progress(ctx)
		}
	}}
}
