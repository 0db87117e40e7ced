package schedule

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/incomplete"
	"github.com/rundigitalplatform/rookery/admin/backup/save"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// taker makes backups a minute apart, and reads them back.
type taker struct {
	made    int
	island  bool
	damaged error
	volumes []backup.Volume // as they are read back
	keys    []string        // that the Secrets need, and the backup lacks
}

func (*taker) ClusterID() (string, error)                       { return "ab", nil }
func (*taker) AddVolumes(context.Context, *backup.Backup) error { return nil }

func (f *taker) Take(context.Context, bool) (*backup.Backup, error) {
	f.made++
	info := backup.Info{Cluster: "ab", Made: time.Date(2026, 1, 1, 0, f.made, 0, 0, time.UTC), Island: f.island}
	info.SecretsKeys = f.keys
	return &backup.Backup{Info: info, State: []byte("state")}, nil
}

func (f *taker) readBack(context.Context, blobstore.Store, string, *backup.Key) ([]backup.Volume, bool, error) {
	return f.volumes, f.damaged == nil, f.damaged
}

// newScheduler keeps one backup, and one is always due.
func newScheduler(t *testing.T, f *taker) *Scheduler {
	//lint:ignore SA1019 users have such keys
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	key, err := backup.ParseKey([]byte(id.Recipient().String()), "key")
	if err != nil {
		t.Fatal(err)
	}
	return New(Config{
		Settings: Settings{To: t.TempDir(), Every: time.Nanosecond, Keep: 1, Key: key},
		Taker:    f, ReadBack: f.readBack, Store: raftstore.NewMemory(), Log: slog.New(slog.DiscardHandler),
	})
}

func TestOnlyAWholeBackupReplacesAWholeOne(t *testing.T) {
	f := &taker{}
	s := newScheduler(t, f)
	for i, step := range []struct {
		taker
		fails bool
		want  string // the minutes of the backups that are there
	}{
		{taker{}, false, "1"},
		{taker{}, false, "2"},
		{taker{island: true}, true, "2"},
		{taker{damaged: errors.New("damaged")}, true, "2"},
		{taker{volumes: []backup.Volume{{Claim: "shop/data", Lacks: "h3 is away"}}}, false, "2 5"},
		{taker{volumes: []backup.Volume{{Claim: "shop/data", Damaged: "a file"}}}, false, "2 6"},
		{taker{}, false, "7"},
		{taker{volumes: []backup.Volume{{Claim: "shop/data", Unsettled: "an update"}}}, false, "7 8"},
		{taker{keys: []string{"k1"}}, false, "7 9"},
	} {
		*f, f.made = step.taker, i
		_, failed := s.backUp(t.Context())
		names, _, err := backupsIn(t.Context(), blobstore.Directory(s.cfg.Settings.To), backup.Info{Cluster: "ab"})
		for i, name := range names {
			names[i] = strings.TrimPrefix(name, "rookery-ab-20260101-000")[:1]
		}
		if got := strings.Join(names, " "); got != step.want || err != nil || (failed != nil) != step.fails {
			t.Fatalf("step %d: %v; there is %q, want %q (%v)", i, failed, got, step.want, err)
		}
	}
}

// backUps makes so many backups, and returns all that are there then.
func backUps(t *testing.T, s *Scheduler, n int) []string {
	t.Helper()
	for range n {
		if _, err := s.backUp(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	names, _, err := backupsIn(t.Context(), blobstore.Directory(s.cfg.Settings.To), backup.Info{Cluster: "ab"})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// The record of a restored cluster names a whole backup that has been deleted since, or that is not the newest.
func TestARestoredClusterDeletesNoWholeBackup(t *testing.T) {
	for _, keep := range []int{1, 3} {
		f := &taker{}
		s := newScheduler(t, f)
		s.cfg.Settings.Keep = keep
		backUps(t, s, 1)
		restored, err := readRecord(s.cfg.Store)
		whole := backUps(t, s, 2)
		if err := errors.Join(err, restored.write(t.Context(), s.cfg.Store)); err != nil {
			t.Fatal(err)
		}
		f.volumes = []backup.Volume{{Claim: "shop/data", Lacks: "its files are still in a backup"}}
		if got := backUps(t, s, 4); !slices.Equal(got[:len(whole)], whole) {
			t.Errorf("keep %d: of %q there is %q", keep, whole, got)
		}
		f.volumes = nil
		if got := backUps(t, s, 1); len(got) != keep {
			t.Errorf("keep %d: after a whole backup there is %q", keep, got)
		}
	}
}

// With backup-volumes: false, a backup counts as whole although it has no files.
func TestNothingIsDeletedWhileAVolumeAwaitsItsFiles(t *testing.T) {
	s := newScheduler(t, &taker{})
	s.cfg.Restoring = func(context.Context) (bool, error) { return true, nil }
	if got := backUps(t, s, 3); len(got) != 3 {
		t.Errorf("there is %q", got)
	}
}

func TestANewLeaderWaitsUntilABackupIsDue(t *testing.T) {
	f := &taker{}
	s := newScheduler(t, f)
	s.cfg.Settings.Every = 24 * time.Hour
	for range 2 {
		if next, err := s.backUp(t.Context()); err != nil || next < 23*time.Hour || f.made != 1 {
			t.Errorf("%d were made, the next in %s: %v", f.made, next, err)
		}
	}
}

func TestAFailureBecomesAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScheduler(t, &taker{island: true})
		s.cfg.Settings.KeyUnshown = true
		go s.Lead(t.Context())
		synctest.Wait()
		got := s.Problems()
		if len(got) != 2 || got[0].ID != "backup/keys" || !strings.HasSuffix(got[1].What, "there is no quorum") {
			t.Errorf("%+v", got)
		}
	})
}

func TestRetentionLeavesBackupsMadeByHand(t *testing.T) {
	dir := t.TempDir()
	var want []string
	for day := range 6 {
		info := backup.Info{Cluster: "ab", Made: time.Date(2026, 1, 1+day, 0, 0, 0, 0, time.UTC), Scheduled: day%2 == 1}
		if err := os.WriteFile(filepath.Join(dir, info.Name(nil)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if day == 1 {
			want = append(want, info.Name(nil))
		}
	}
	names, _, err := backupsIn(t.Context(), blobstore.Directory(dir), backup.Info{Cluster: "ab"})
	if old := backup.Old(names, "ab", 2); err != nil || !slices.Equal(old, want) {
		t.Errorf("%q would be deleted, %v", old, err)
	}
}

// A file that cannot be restored must not take the place of one that can.
func TestUnrestorableBackupIsNotKept(t *testing.T) {
	store := blobstore.Directory(t.TempDir())
	_, failed := newScheduler(t, &taker{damaged: errors.New("damaged")}).putVerified(t.Context(), store, &backup.Backup{})
	if left, err := store.List(t.Context()); failed == nil || err != nil || len(left) > 0 {
		t.Errorf("%v; there is %v, %v", failed, left, err)
	}
}

func TestARestoredClusterAndTheLostOneLeaveEachOthersBackups(t *testing.T) {
	f := &taker{}
	lost, restored := newScheduler(t, f), newScheduler(t, f)
	restored.cfg.Settings.To, restored.cfg.Settings.Every = lost.cfg.Settings.To, time.Hour
	series := raftstore.Txn{{Key: backup.SeriesKey, If: raftstore.Any, Kind: raftstore.Put, Value: []byte("5e")}}
	if _, err := restored.cfg.Store.Txn(t.Context(), series); err != nil {
		t.Fatal(err)
	}
	backUps(t, lost, 1)
	backUps(t, restored, 2) // one is due, however new that of the other is
	restored.cfg.Settings.Every = time.Nanosecond
	backUps(t, restored, 1)
	backUps(t, lost, 1)
	want := []string{"rookery-ab-20260101-000300-scheduled.5e.tar.zst.age", "rookery-ab-20260101-000400-scheduled.tar.zst.age"}
	if got, err := fs.Glob(os.DirFS(lost.cfg.Settings.To), "*"); err != nil || !slices.Equal(got, want) {
		t.Errorf("there is %q, %v", got, err)
	}
}

func TestNoBackupGoesOntoABareMountPoint(t *testing.T) {
	f := &taker{}
	s := newScheduler(t, f)
	to := s.cfg.Settings.To
	if err := (record{Mounts: map[string][2]string{"h1": {to}}}).write(t.Context(), s.cfg.Store); err != nil {
		t.Fatal(err)
	}
	if err := s.checkMounts(t.Context()); err != nil {
		t.Errorf("a peer that never had that mount: %v", err)
	}
	s.cfg.Self = "h1"
	if _, err := s.backUp(t.Context()); err == nil || f.made > 0 || !strings.Contains(s.trouble().What, "not mounted") {
		t.Errorf("%d backups: %v, %+v", f.made, err, s.trouble())
	}
	if err := os.WriteFile(filepath.Join(to, mountpoint.Waiver), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if backUps(t, s, 1); strings.Contains(s.trouble().What, "not mounted") {
		t.Error("the problem has stayed")
	}
}

func TestAnIncompleteBackupIsMarkedForAsLongAsItIsKept(t *testing.T) {
	f := &taker{volumes: []backup.Volume{{Claim: "shop/data", Damaged: "a file"}}}
	s := newScheduler(t, f)
	for _, want := range []bool{true, false} {
		backUps(t, s, 1)
		files, marked, err := save.List(t.Context(), s.cfg.Settings.To)
		if err != nil || len(files) != 1 || marked[files[0].Name] != want {
			t.Errorf("%v, %v, want one that is %v", marked, err, want)
		}
		f.volumes = nil
	}
	if left, err := os.ReadDir(s.cfg.Settings.To); err != nil || len(left) != 1 {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestUnencryptedBackupsStayUntilThePassphraseIsShown(t *testing.T) {
	s := newScheduler(t, &taker{})
	to := &s.cfg.Settings
	scheduled, manual := backup.Info{Cluster: "ab", Scheduled: true}.Name(nil), backup.Info{Cluster: "ab"}.Name(nil)
	for _, name := range []string{scheduled, manual} {
		if err := os.WriteFile(filepath.Join(to.To, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{"backup/keys", "backup/unencrypted"} {
		to.KeyUnshown = want == "backup/keys"
		names := backUps(t, s, 2)
		found := slices.DeleteFunc(s.Problems(), func(p Problem) bool { return p.Hidden })
		if slices.Contains(names, scheduled) != to.KeyUnshown || len(found) != 1 || found[0].ID != want {
			t.Errorf("want %s: there is %q, and %+v", want, names, found)
		}
	}
}

func TestChangedSettings(t *testing.T) {
	f := &taker{}
	s := newScheduler(t, f)
	to := &s.cfg.Settings
	to.Keep, to.Volumes = 3, true
	withVolumes := backUps(t, s, 3)[2]
	to.Keep, f.damaged = 1, errors.New("no room")
	if _, err := s.backUp(t.Context()); err == nil || !slices.Equal(backUps(t, s, 0), []string{withVolumes}) {
		t.Errorf("a lower keep has left %q: %v", backUps(t, s, 0), err)
	}
	to.Volumes, f.damaged = false, nil
	if got := backUps(t, s, 2); len(got) != 2 || got[0] != withVolumes {
		t.Errorf("without volumes there is %q", got)
	}
	to.Every, f.volumes = 24*time.Hour, []backup.Volume{{Name: "pv", Lacks: "h3 is away"}}
	for _, want := range []time.Duration{2 * time.Minute, time.Hour, to.Every} {
		to.Request += "again"
		newest := slices.Max(backUps(t, s, 1))
		missing, err := incomplete.Missing(t.Context(), blobstore.Directory(to.To), newest)
		if s.interval() != want || !slices.Equal(missing, []string{"pv"}) {
			t.Errorf("it is repeated in %v, want %v; it lacks %q (%v)", s.interval(), want, missing, err)
		}
	}
}

// backupsIn are the scheduled backups in a store.
func backupsIn(ctx context.Context, store blobstore.Store, of backup.Info) ([]string, time.Time, error) {
	listed, err := store.List(ctx)
	names, newest := ledger{}.backupsIn(listed, of)
	return names, newest, err
}
