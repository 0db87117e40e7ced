package backups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume"
)

// world is three peers on one store and one file system.
type world struct {
	store *raftstore.Memory
	sites map[string]*Site
	muxes map[string]*http.ServeMux
	made  atomic.Int64
}

type others []string

func (o others) Living() []string { return slices.Clone(o) }
func (o others) Known() []string  { return o }

func newWorld(t *testing.T, own schedule.Settings) *world {
	w := &world{store: raftstore.NewMemory(), sites: map[string]*Site{}, muxes: map[string]*http.ServeMux{}}
	keys, err := keyring.Open(keyring.File{Path: filepath.Join(t.TempDir(), "keys")}, w.store)
	if err != nil {
		t.Fatal(err)
	}
	for name, roster := range map[string]others{"h1": {"h2", "h3"}, "h2": {"h1", "h3"}, "h3": {"h1", "h2"}} {
		w.sites[name], w.muxes[name] = New(Config{Self: name, Own: own, Store: w.store, Keys: keys, Roster: roster,
			Pools: func() map[string]string { return nil },
			Do:    func(_ string, r *http.Request) (*http.Response, error) { return w.RoundTrip(r) }}), http.NewServeMux()
		w.sites[name].Register(w.muxes[name])
	}
	return w
}

func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	w.muxes[r.URL.Host].ServeHTTP(answer, r)
	return answer.Result(), nil
}

func (w *world) on(peer string) *adminapi.Client {
	return &adminapi.Client{Base: "https://" + peer, HTTP: &http.Client{Transport: w}}
}

func (*world) ClusterID() (string, error)                       { return "ab", nil }
func (*world) AddVolumes(context.Context, *backup.Backup) error { return nil }
func (w *world) Take(context.Context, bool) (*backup.Backup, error) {
	return &backup.Backup{Info: backup.Info{Cluster: "ab", Made: time.Unix(1e9+w.made.Add(1), 0)}, State: []byte("state"), Identity: []byte("{}")}, nil
}

func (w *world) lead(t *testing.T, peer string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	s := schedule.New(schedule.Config{Self: peer, Site: w.sites[peer], Store: w.store, Taker: w, Log: slog.New(slog.DiscardHandler),
		ReadBack: func(context.Context, blobstore.Store, string, *backup.Key) ([]backup.Volume, bool, error) {
			return nil, true, nil
		}})
	go func() { done <- s.Lead(ctx) }()
	return func() { cancel(); <-done }
}

// Changes through any peer, with elections in the midst of backups. What was requested is made, no recent backup is
// pushed out, and every peer opens all that are there.
func TestWalk(t *testing.T) {
	w, dice, ctx := newWorld(t, schedule.Settings{}), rand.New(rand.NewPCG(1, 2)), t.Context()
	dirs, peer := []string{t.TempDir(), t.TempDir()}, func() string { return fmt.Sprint("h", 1+dice.IntN(3)) }
	files := func() []string { all, _ := filepath.Glob(filepath.Dir(dirs[0]) + "/*/rookery-*"); return all }
	var keys [3][]byte
	for i := range keys {
		//lint:ignore SA1019 users have such keys
		id, _ := age.GenerateX25519Identity()
		keys[i] = []byte(id.String())
	}
	stop := w.lead(t, "h1")
	defer func() { stop() }()
	change := adminwire.BackupChange{To: dirs[0], Key: keys[0], Keep: new(2)}
	for step := range 40 {
		before := files()
		s, err := w.on(peer()).ChangeBackupSchedule(ctx, change)
		if err != nil {
			t.Fatalf("step %d, %+v: %v", step, change, err)
		}
		due := s.Pending || change.Now
		if dice.IntN(3) == 0 {
			stop()
			stop = w.lead(t, peer())
		}
		poll.Until(t, time.Minute, "the backup is made", func() bool { s, err = w.on("h1").BackupSchedule(ctx); return !s.Pending })
		after := files()
		if err != nil || s.Flaw != "" || due && len(after) == len(before) ||
			slices.ContainsFunc(before, func(f string) bool { return !slices.Contains(after, f) }) {
			t.Fatalf("step %d: %+v, %v; %q became %q", step, s, err, before, after)
		}
		opensAll(t, w.sites[peer()])
		dir := dirs[dice.IntN(2)]
		change = []adminwire.BackupChange{
			{To: dir}, {To: peer() + ":" + dir}, {Key: keys[dice.IntN(3)]}, {Off: new(!s.Off)}, {Off: new(false), Now: true},
			{Keep: new(2 + dice.IntN(3))},
		}[dice.IntN(6)]
	}
}

func opensAll(t *testing.T, site *Site) {
	to, err := site.Settings()
	if err != nil {
		t.Fatal(err)
	}
	all, err := to.Store.List(t.Context())
	if err != nil || len(all) == 0 {
		t.Fatal(all, err)
	}
	for _, f := range all {
		var file io.ReadCloser
		if file, err = to.Store.Get(t.Context(), f.Name); err == nil {
			_, err = backup.Scan(file, to.Key, backup.Visitor{})
			file.Close()
		}
		if err != nil {
			t.Fatal(f.Name, err)
		}
	}
}

func TestAMistakeChangesNothing(t *testing.T) {
	w, dir, key := newWorld(t, schedule.Settings{}), t.TempDir(), []byte("correct horse")
	w.muxes["h3"] = http.NewServeMux()
	for want, change := range map[string]adminwire.BackupChange{
		"name a destination":     {Keep: new(3)},
		"no backup schedule":     {Now: true},
		"give a passphrase":      {To: dir},
		"absolute path":          {To: "backups", Key: key},
		"or s3://":               {To: "smb://nas/backups", Key: key},
		"mount its share":        {To: "nas:/backups", Key: key},
		"at least a minute":      {To: dir, Key: key, Every: new(time.Second)},
		"at least one":           {To: dir, Key: key, Keep: new(0)},
		"an SSH key":             {To: dir, Key: []byte("ssh-ed25519 AAAAC3")},
		"the right file":         {To: dir, Key: bytes.Repeat(key, 2000)},
		"give both":              {To: dir, Key: key, AccessKey: "a"},
		"name one with --restic": {To: dir, Key: key, ResticPassword: key},
		"on h3: ":                {To: dir, Key: key},
	} {
		_, err := w.on("h1").ChangeBackupSchedule(t.Context(), change)
		stored, _ := w.store.Get(planKey)
		if left, _ := os.ReadDir(dir); err == nil || !strings.Contains(err.Error(), want) || stored != nil || len(left) > 0 {
			t.Errorf("%s: %v; left %v", want, err, left)
		}
	}
}

func TestTheScheduleGoesBeforeTheConfiguration(t *testing.T) {
	own := schedule.Settings{To: "/mnt/old", Every: time.Hour, Keep: 90}
	w := newWorld(t, own)
	s, err := w.on("h1").ChangeBackupSchedule(t.Context(), adminwire.BackupChange{To: "h2:" + t.TempDir(), Key: []byte("correct horse")})
	if err != nil || !s.Site || s.Keep != 90 || !strings.Contains(fmt.Sprint(s.Warnings), "not moved from /mnt/old") {
		t.Errorf("%+v, %v", s, err)
	}
	other, _ := w.sites["h1"].open(plan{To: "h2:" + t.TempDir()})
	if _, err := other.List(t.Context()); err == nil {
		t.Error("h2 serves a directory that the schedule does not name")
	}
	w.sites["h1"].cfg.Roster = others{"h3"}
	if s, err = w.on("h1").BackupSchedule(t.Context()); s.Pending || !strings.Contains(s.Flaw, "on h2, which is down or was removed") {
		t.Errorf("%+v, %v", s, err)
	}
	if s, err = w.on("h1").ResetBackupSchedule(t.Context()); err != nil || s.Site || s.To != own.To {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestBackupToWithoutAKeyFileIsEncrypted(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	w := newWorld(t, schedule.Settings{To: dir, Every: time.Hour, Keep: 1})
	defer w.lead(t, "h1")()
	poll.Until(t, time.Minute, "a backup is made", func() bool {
		s, err := w.on("h2").BackupSchedule(ctx)
		return err == nil && !s.Last.IsZero()
	})
	keys, err := w.on("h2").BackupKeys(ctx)
	files, _ := filepath.Glob(dir + "/*")
	if err != nil || !keys.Unshown || len(files) != 1 || !strings.HasSuffix(files[0], backup.Encrypted) {
		t.Fatalf("there is %q; unshown: %t, %v", files, keys.Unshown, err)
	}
	key, badKey := backup.ParseKey(keys.Key, "key")
	file, err := os.ReadFile(files[0])
	if _, unread := backup.Scan(bytes.NewReader(file), key, backup.Visitor{}); errors.Join(badKey, err, unread) != nil {
		t.Error(badKey, err, unread)
	}
	for _, unshown := range []bool{true, false} {
		if to, err := w.sites["h3"].Settings(); err != nil || to.KeyUnshown != unshown {
			t.Errorf("unshown: %t, want %t: %v", to.KeyUnshown, unshown, err)
		}
		if _, err := w.on("h2").ChangeBackupSchedule(ctx, adminwire.BackupChange{KeyShown: true}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestANewDiskGetsTheDirectory(t *testing.T) {
	disk, err := os.MkdirTemp("/dev/shm", "disk")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(disk)
	for point, made := range map[string]bool{"/dev/shm": true, disk: false, "": false} { // nothing is mounted at disk
		dir := filepath.Join(disk, strconv.Itoa(len(point)))
		_, err := mounted{blobstore.Directory(dir), point}.List(t.Context())
		if _, missing := os.Stat(dir); (err == nil) != made || (missing == nil) != made {
			t.Errorf("set up on %q: %v, %v", point, err, missing)
		}
	}
}

func TestAccept(t *testing.T) {
	first := finding{Peer: "h1", Wrote: true, Sees: 1}
	for want, found := range map[string][]finding{
		"[] <nil>":             {first, {Peer: "h2", Wrote: true, Sees: 2}},
		"is in memory. Prefer": {first, {Peer: "h2", Risks: []string{"it is in memory"}}},
		"as h1:/mnt":           {first, {Peer: "h2", Missing: true}},
		"or create it":         {{Peer: "h1", Missing: true}},
		"files that h1 writes": {first, {Peer: "h2", Wrote: true, Sees: 1}},
		"on h2: read-only":     {first, {Peer: "h2", Failure: "read-only"}},
		"another repository":   {first, {Peer: "h2", Repository: "b"}},
	} {
		if got := fmt.Sprint((&plan{To: "/mnt"}).accept(found)); !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestUnsaved(t *testing.T) {
	found := volume.Found{Name: "pv", Peer: "h1", Size: 1 << 30}
	claim, _ := found.Claim("shop", "db")
	pv := found.Volume(claim, nil)
	pv.Status.Phase, pv.CreationTimestamp.Time = v1.VolumeBound, time.Now()
	for _, tt := range []struct {
		to   schedule.Settings
		age  time.Duration
		want string
	}{
		{schedule.Settings{}, time.Hour, adminwire.Remark},
		{schedule.Settings{}, 2 * grace, adminwire.Warning},
		{schedule.Settings{To: "/mnt"}, 2 * grace, adminwire.Remark},
		{schedule.Settings{To: "/mnt", Volumes: true}, 2 * grace, ""},
		{schedule.Settings{Off: true}, 2 * grace, ""},
	} {
		if got := append(Unsaved(tt.to, []*v1.PersistentVolume{pv}, time.Now().Add(tt.age)), adminwire.Problem{}); got[0].Severity != tt.want {
			t.Errorf("%+v: %+v", tt, got)
		}
	}
}

func TestASuspendedScheduleIsOffAndSaysWhy(t *testing.T) {
	w := newWorld(t, schedule.Settings{To: t.TempDir(), Every: time.Hour, Keep: 1})
	w.sites["h1"].cfg.Suspended = errors.New("this is a rehearsal")
	if to, err := w.sites["h1"].Settings(); err != nil || !to.Off {
		t.Errorf("the settings are %+v: %v", to, err)
	}
	if view, err := w.on("h1").BackupSchedule(t.Context()); err != nil || view.Off || view.Pending || view.Flaw != "this is a rehearsal" {
		t.Errorf("a user sees %+v: %v", view, err)
	}
}
