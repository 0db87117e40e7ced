package schedule

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// recordKey is the store's key of [record].
const recordKey = "/rookery/backups"

// record is how the backups of the schedule go: the leader makes them, and every peer can say it.
type record struct {
	// Last is when the newest backup was made; zero: none was, since this is written down.
	Last time.Time `json:"last,omitzero"`
	// Whole is the name of the newest backup that has all that it was to have; "": that is not known.
	Whole string `json:"whole,omitempty"`
	// WithVolumes is the newest whole one that has the files of volumes. Later ones without them replace neither it
	// nor an earlier one, which may be the newest such at another destination.
	WithVolumes string `json:"withVolumes,omitempty"`
	// Incomplete counts the backups since the newest whole one.
	Incomplete int `json:"incomplete,omitempty"`
	// Lacks says what the newest backup does not have, or has saved in mid-update; "": nothing.
	Lacks string `json:"lacks,omitempty"`
	// Failed says why none was made at the last try; "": one was.
	Failed string `json:"failed,omitempty"`
	// Served is the [Settings.Request] of the newest backup, and Tried that of the last try that has ended.
	Served string `json:"served,omitempty"`
	Tried  string `json:"tried,omitempty"`
	// Restic says why the repository could not be pruned or checked after the newest backup; "": it could.
	Restic string `json:"restic,omitempty"`
	// Mounts are, by peer, the mount points that backup-to and backup-restic were last found on, if they are directories.
	Mounts map[string][2]string `json:"peerMounts,omitempty"`
	// Unowned are those that an earlier version has noted without their peer. The next leader takes them for its own.
	Unowned [2]string `json:"mounts,omitzero"`
	// Unmounted is what the leader missed of them at its last try; zero: nothing.
	Unmounted mountpoint.Unmounted `json:"unmounted,omitzero"`
}

// outdated are those of the names, the oldest first, that can go; the newest whole backup stays as long as none is
// newer.
func (r record) outdated(old []string) (all []string) {
	if r.Lacks != "" && r.Whole == "" {
		return nil // which of them is whole is not known
	}
	for _, name := range old {
		if name != r.Whole && (name > r.WithVolumes || r.Whole == r.WithVolumes) {
			all = append(all, name)
		}
	}
	return all
}

// reconcile forgets which backup is the newest whole one, unless that is there and the record knows the newest of
// the names, which are those of the good backups, sorted. The record of a restored cluster is older than the backup that it came from.
func (r *record) reconcile(names []string, of backup.Info) {
	last := backup.Info{Cluster: of.Cluster, Series: of.Series, Made: r.Last, Scheduled: true}.Name(nil)
	if !slices.Contains(names, r.Whole) || strings.TrimSuffix(names[len(names)-1], backup.Encrypted) != last {
		r.Whole = ""
	}
}

// requested tells whether a backup was asked for, and not made yet.
func (s *Scheduler) requested() bool {
	r, err := readRecord(s.cfg.Store)
	return s.cfg.Settings.Request != "" && (err != nil || r.Served != s.cfg.Settings.Request)
}

// Outcome is how the scheduled backups have gone.
type Outcome struct {
	Last time.Time // when the newest was made; zero: none was
	// Pending: the backup that was requested is neither made nor has failed.
	Pending bool
	// Flaw is why the last try has failed, or what the newest backup lacks.
	Flaw string
}

// OutcomeOf reads the outcome under these settings from a peer's copy of the store.
func OutcomeOf(store raftstore.Store, to Settings) (Outcome, error) {
	r, err := readRecord(store)
	if to.Off || to.To == "" {
		return Outcome{Last: r.Last}, err
	}
	if r.pending(to) {
		return Outcome{Last: r.Last, Pending: true}, err
	}
	return Outcome{Last: r.Last, Flaw: cmp.Or(r.Failed, r.Lacks)}, err
}

func (r record) pending(to Settings) bool { return to.Request != "" && r.Tried != to.Request }

// series is the value of [backup.SeriesKey].
func (s *Scheduler) series() string {
	if kv, _ := s.cfg.Store.Get(backup.SeriesKey); kv != nil {
		return string(kv.Value)
	}
	return ""
}

func readRecord(store raftstore.Store) (r record, err error) {
	err = load(store, recordKey, &r)
	return r, err
}

// write replaces the record if it has changed.
func (r record) write(ctx context.Context, store raftstore.Store) error {
	return put(ctx, store, recordKey, r)
}

// load decodes the value of a key, if it has one.
func load(store raftstore.Store, key string, into any) error {
	if kv, _ := store.Get(key); kv != nil {
		if err := json.Unmarshal(kv.Value, into); err != nil {
			return fmt.Errorf("read the record of backups: %w", err)
		}
	}
	return nil
}

// put writes nothing if the key has that value already.
func put(ctx context.Context, store raftstore.Store, key string, v any) error {
	value, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode the record of backups: %w", err)
	}
	if old, _ := store.Get(key); old == nil && string(value) == "{}" || old != nil && bytes.Equal(old.Value, value) {
		return nil
	}
	if _, err := store.Txn(ctx, raftstore.Txn{{Key: key, If: raftstore.Any, Kind: raftstore.Put, Value: value}}); err != nil {
		return fmt.Errorf("write the record of backups: %w", err)
	}
	return nil
}

// note changes the record. One that cannot be read is written anew.
func (s *Scheduler) note(ctx context.Context, change func(*record)) (record, error) {
	r, err := readRecord(s.cfg.Store)
	if err != nil {
		s.cfg.Log.Warn("backups", "err", err)
	}
	change(&r)
	return r, r.write(ctx, s.cfg.Store)
}

// checkMounts fails if a backup would go onto a bare mount point, and records that.
func (s *Scheduler) checkMounts(ctx context.Context) error {
	r, err := s.note(ctx, func(r *record) {
		r.Unmounted = mountpoint.Unmounted{}
		for i, dir := range []string{s.cfg.Settings.To, s.cfg.Settings.Restic.Address} {
			if !filepath.IsAbs(dir) {
				continue
			}
			if r.Mounts == nil {
				r.Mounts, r.Unowned = map[string][2]string{s.cfg.Self: r.Unowned}, [2]string{}
			}
			own := r.Mounts[s.cfg.Self]
			// The backup itself says why a directory cannot be read.
			if point, err := mountpoint.Of(dir, own[i]); err == nil {
				own[i] = point
				r.Mounts[s.cfg.Self] = own
			} else if errors.As(err, &r.Unmounted) {
				return
			}
		}
	})
	if r.Unmounted.Dir != "" {
		return r.Unmounted
	}
	if err != nil { // as on a full disk, which is no reason to make no backup
		s.cfg.Log.Warn("backups", "err", err)
	}
	return nil
}
