package restic

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
)

// The tags of a snapshot, each followed by its value.
const (
	claimTag  = "claim="  // NAMESPACE/NAME
	volumeTag = "volume=" // the PersistentVolume
	backupTag = "backup=" // the file that names the snapshot, without ".age"
	peerTag   = "peer="   // that had the files
	// quickTag is the day since which some files were taken for unchanged without a look at their ctime.
	quickTag = "quick="
	// keepTag is set by users, and has no value. Such a snapshot is never forgotten.
	keepTag = "keep"
)

// snapshot is what `restic snapshots --json` tells of one.
type snapshot struct {
	ID string
	// Original is the ID that it had before `restic tag` or `restic copy`.
	Original string
	Time     time.Time
	Tags     []string
}

func (s snapshot) tag(prefix string) string {
	for _, tag := range s.Tags {
		if value, ok := strings.CutPrefix(tag, prefix); ok {
			return value
		}
	}
	return ""
}

// snapshots are those that the flags select, the oldest first.
func (r Repository) snapshots(ctx context.Context, flags ...string) (all []snapshot, err error) {
	out, err := r.ask(ctx, append([]string{"snapshots", "--json", "--no-lock"}, flags...)...)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(out, &all); err != nil {
		return nil, fmt.Errorf("read the list of restic's snapshots: %w", err)
	}
	slices.SortStableFunc(all, func(a, b snapshot) int { return a.Time.Compare(b.Time) })
	return all, nil
}

// find is the ID that the snapshot of a backup's volume has now.
func (r Repository) find(ctx context.Context, v backup.Volume) (string, error) {
	all, err := r.snapshots(ctx, "--tag", volumeTag+v.Name)
	if err != nil {
		return "", err
	}
	for _, s := range all {
		if v.Snapshot != "" && (strings.HasPrefix(s.ID, v.Snapshot) || strings.HasPrefix(s.Original, v.Snapshot)) {
			return s.ID, nil
		}
	}
	return "", fmt.Errorf("the restic repository %s has no snapshot %.8q: it was forgotten, or is in another repository; "+
		"use a newer backup, or `rookery backup restore FILE --restic REPOSITORY --restic-password-file FILE`",
		redact(r.Address), v.Snapshot)
}
