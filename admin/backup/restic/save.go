package restic

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/volume/damage"
)

const (
	// stallTime is how long a backup, a prune or a check may make no progress: longer than restic's own retries.
	stallTime = 30 * time.Minute
	// reportProgress has restic print its counters every 10 s, also without a terminal.
	reportProgress = "RESTIC_PROGRESS_FPS=0.1"
	// rereadAfter bounds how long a change can stay unseen that has kept a file's size, mtime and inode number.
	rereadAfter = 30 * 24 * time.Hour
	// stableTrees leaves the device number out of directories, since 0.17. Each btrfs snapshot has another, so without
	// it all metadata is sent again.
	stableTrees = "device-id-for-hardlinks"
)

// Job is one volume of one backup.
type Job struct {
	Repository string `json:"repository"` // its ID, as [Repository.Open] has found it
	Cluster    string `json:"cluster"`
	Backup     string `json:"backup"` // the name of its file, without ".age"
	Volume     string `json:"volume"`
	Claim      string `json:"claim"` // NAMESPACE/NAME
	// Partial is always true. Without it, 0.5.0 fails instead of reporting [Saved.Damaged].
	Partial bool `json:"partial,omitempty"`
}

// Source is where a volume's files are on this machine.
type Source struct {
	Dir, Peer string
	// Copied: the files are a temporary copy, so their inodes and ctimes say nothing.
	Copied bool
	// Linked: unchanged files are hard links to those of the snapshot before, so their ctime says nothing.
	Linked bool
}

// Saved is a snapshot that has been made.
type Saved struct {
	Snapshot string `json:"snapshot"` // its ID, or the beginning of that
	Files    int64  `json:"files"`    // regular ones
	Bytes    int64  `json:"bytes"`    // in them
	Read     int64  `json:"read"`     // files that were new or changed
	Added    int64  `json:"added"`    // bytes that the repository did not have, before compression
	// Damaged names the files that could not be read. The snapshot has all others.
	Damaged string `json:"damaged,omitempty"`
}

// Save makes a snapshot of a volume. It reads only the files that have changed since the volume's last one.
func (r Repository) Save(ctx context.Context, job Job, from Source) (Saved, error) {
	at, err := r.mount(from.Dir, job.Claim, false)
	if err != nil {
		return Saved{}, err
	}
	if err := r.is(ctx, job.Repository); err != nil {
		return Saved{}, err
	}
	earlier, err := r.snapshots(ctx, "--host", job.Cluster, "--tag", volumeTag+job.Volume)
	if err != nil {
		return Saved{}, err
	}
	c := call{mount: at, env: []string{reportProgress}, args: append([]string{
		"backup", "./" + job.Claim, "--json", "--cleanup-cache", "--host", job.Cluster, "--tag", claimTag + job.Claim,
		"--tag", volumeTag + job.Volume, "--tag", backupTag + job.Backup, "--tag", peerTag + from.Peer,
	}, comparison(earlier, from, time.Now())...)}
	// Older versions do not have the command, and an unknown feature is an error.
	if features, err := r.ask(ctx, "features"); err == nil && bytes.Contains(features, []byte(stableTrees)) {
		c.env = append(c.env, "RESTIC_FEATURES="+stableTrees)
	}
	var saved Saved
	err = r.whenUnlocked(ctx, func() (err error) {
		saved, err = r.save(ctx, c)
		return err
	})
	return saved, err
}

// is checks that all peers mean the same repository: a directory may be another on each machine.
func (r Repository) is(ctx context.Context, want string) error {
	id, err := r.id(ctx, "--no-lock")
	if errors.Is(err, errNoRepository) && filepath.IsAbs(r.Address) || err == nil && id != want {
		return fmt.Errorf("%s is not the restic repository in which the backup was begun: "+
			"give every peer the same backup-restic, and mount a directory on all of them", redact(r.Address))
	}
	return err
}

// comparison are the flags that say how changed files are found. earlier are the volume's snapshots, the oldest first.
func comparison(earlier []snapshot, from Source, now time.Time) []string {
	// A copy has other inodes and ctimes, and size and mtime alone would miss changes. Without a parent of its own, restic
	// would take a snapshot of another volume that the claim had.
	if len(earlier) == 0 || from.Copied || earlier[len(earlier)-1].tag(peerTag) != from.Peer {
		return []string{"--force"}
	}
	parent := earlier[len(earlier)-1]
	quick, err := time.Parse(time.DateOnly, parent.tag(quickTag))
	wasQuick := err == nil
	if wasQuick && now.Sub(quick).Abs() > rereadAfter {
		return []string{"--force"}
	}
	if !wasQuick {
		quick = now
	}
	flags := []string{"--parent", parent.ID}
	switch {
	case from.Linked:
		flags = append(flags, "--ignore-ctime")
	case !wasQuick:
		return flags
	}
	return append(flags, "--tag", quickTag+quick.UTC().Format(time.DateOnly))
}

// message is a line of `restic backup --json`.
type message struct {
	Type string `json:"message_type"`
	progress

	Snapshot string `json:"snapshot_id"`
	New      int64  `json:"files_new"`
	Changed  int64  `json:"files_changed"`
	Same     int64  `json:"files_unmodified"`
	Bytes    int64  `json:"total_bytes_processed"`
	Added    int64  `json:"data_added"`

	During string `json:"during"`
	Item   string `json:"item"`
}

type progress struct {
	Found     int64 `json:"total_files"`
	FilesDone int64 `json:"files_done"`
	BytesDone int64 `json:"bytes_done"`
}

func (r Repository) save(ctx context.Context, c call) (saved Saved, err error) {
	ctx, stop := stall.Watch(ctx, stallTime)
	defer stop()
	var last progress
	c.stdout = &lineWriter{each: func(line []byte) {
		var m message
		switch err := json.Unmarshal(line, &m); {
		case err != nil: // some notes are plain text
		case m.Type == "summary":
			saved = Saved{Snapshot: m.Snapshot, Files: m.New + m.Changed + m.Same, Bytes: m.Bytes, Read: m.New + m.Changed,
				Added: m.Added}
		case m.Type == "status" && m.progress != last:
			last = m.progress
			stall.Progress(ctx)
		}
	}}
	var unread []string
	c.stderr = func(line []byte) {
		var m message
		if json.Unmarshal(line, &m) == nil && m.Type == "error" && m.During != "scan" { // the scan only counts
			unread = append(unread, m.file(c.mount))
		}
	}
	err = r.run(ctx, c)
	if errors.Is(err, errIncomplete) && len(unread) > 0 && saved.Files > 0 {
		saved.Damaged, err = damage.List(unread), nil
	}
	if err == nil && saved.Snapshot == "" {
		err = errors.New("restic has not said which snapshot it made: install restic 0.14 or newer")
	}
	return saved, err
}

// file is the path in the volume that an error is about.
func (m message) file(at *mount) string {
	return strings.TrimPrefix(strings.TrimPrefix(strings.TrimPrefix(m.Item, at.top), "/"), at.claim+"/")
}
