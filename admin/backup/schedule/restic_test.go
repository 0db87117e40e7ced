package schedule

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

// withVolume is a taker of a cluster with one volume.
type withVolume struct{ *taker }

func (withVolume) AddVolumes(_ context.Context, b *backup.Backup) error {
	b.Volumes = []backup.Volume{{Name: "pv", Claim: "shop/data"}}
	return nil
}

// repository has the names of the backups of which it has a snapshot.
type repository struct {
	backups           []string
	open, save, prune error
}

func (r *repository) OpenRestic(context.Context) (backup.Repository, error) {
	if r.open != nil {
		return backup.Repository{}, r.open
	}
	return backup.Repository{ID: "id"}, nil
}

func (r *repository) SaveToRestic(_ context.Context, job restic.Job) (restic.Saved, error) {
	if r.save == nil {
		r.backups = append(r.backups, job.Backup)
	}
	return restic.Saved{Snapshot: "12345678"}, r.save
}

func (r *repository) PruneRestic(_ context.Context, _ string, expired func(string) bool) error {
	if r.prune == nil {
		r.backups = slices.DeleteFunc(r.backups, expired)
	}
	return r.prune
}

func (*repository) CheckRestic(context.Context) error { return nil }

func TestSnapshotsGoWithTheirBackups(t *testing.T) {
	f, r, broken := &taker{}, &repository{backups: []string{"rookery-ab-20260101-000000.tar.zst"}}, errors.New("broken")
	s := newScheduler(t, f)
	s.cfg.Taker, s.cfg.Restic, s.cfg.Settings.Restic.Address = withVolume{f}, r, "/restic"
	s.cfg.ReadBack = func(context.Context, blobstore.Store, string, *backup.Key) ([]backup.Volume, bool, error) {
		return nil, false, f.damaged
	}
	for i, step := range []struct {
		change  func()
		want    string // the minutes of the snapshots that are there; 0 was made by hand
		problem string
	}{
		{func() {}, "0 1", ""},
		{func() {}, "0 2", ""},
		{func() { r.open = broken }, "0 2", "is incomplete"},
		{func() { r.save = broken }, "0 2", "is incomplete"},
		{func() { f.damaged = broken }, "0 2 5", ""},
		{func() { r.prune = broken }, "0 2 5 6", "could not be pruned"},
		{func() {}, "0 7", ""},
		{func() { s.cfg.Settings.To = t.TempDir() }, "0 7 8", ""},
		{func() { s.cfg.Settings.Restic.AppendOnly = true }, "0 7 8 9", ""},
	} {
		r.open, r.save, r.prune, f.damaged = nil, nil, nil, nil
		step.change()
		_, failed := s.backUp(t.Context())
		var minutes []string
		for _, name := range r.backups {
			minutes = append(minutes, strings.TrimPrefix(name, "rookery-ab-20260101-000")[:1])
		}
		if got := strings.Join(minutes, " "); got != step.want || (failed != nil) != (f.damaged != nil) {
			t.Fatalf("step %d: %v; there is %q, want %q", i, failed, got, step.want)
		}
		if problems := fmt.Sprint(s.Problems()); !strings.Contains(problems, step.problem) ||
			r.prune == nil && strings.Contains(problems, "backup/restic") {
			t.Errorf("step %d: %s", i, problems)
		}
	}
}

func TestBackupOfVolumesWaitsForAnUpdate(t *testing.T) {
	s := newScheduler(t, &taker{})
	s.cfg.Settings.Every, s.cfg.Updating = 24*time.Hour, func() (bool, error) { return true, nil }
	if s.postpone(t.Context()) {
		t.Error("a backup without volumes waits")
	}
	s.cfg.Settings.Volumes = true
	if next, err := s.backUp(t.Context()); next != updatePoll || err != nil {
		t.Errorf("the next one is in %v: %v", next, err)
	}
	s.cfg.Updating = func() (bool, error) { return false, nil }
	if s.cfg.Restoring = func(context.Context) (bool, error) { return true, nil }; !s.postpone(t.Context()) {
		t.Error("it does not wait for the files of a restored cluster")
	}
	if s.postponed = time.Now().Add(-updatePatience); s.postpone(t.Context()) {
		t.Error("it waits for ever")
	}
}
