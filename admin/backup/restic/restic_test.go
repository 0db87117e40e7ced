package restic

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/internal/thread"
)

// These tests run the restic that is first in PATH. Each of its runs takes half a second to derive its key.

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Errorf("got %v, want an error with %q", err, words)
	}
}

// site is a repository in a directory, and a volume.
type site struct {
	Repository
	job    Job
	source Source
}

func newSite(t *testing.T, repository string) *site {
	t.Helper()
	privileged.Require(t)
	s := &site{
		Repository: Repository{Access: Access{Address: repository, Password: []byte("horse\n")}, Dir: t.TempDir()},
		job:        Job{Cluster: "ab", Volume: "pv-1", Claim: "shop/data"}, source: Source{Dir: t.TempDir(), Peer: "h1"},
	}
	opened, err := s.Open(t.Context())
	must(t, err)
	s.job.Repository = opened.ID
	return s
}

func (s *site) write(t *testing.T, name string, bytes int) {
	t.Helper()
	data := make([]byte, bytes)
	rand.Read(data)
	must(t, os.WriteFile(filepath.Join(s.source.Dir, name), data, 0o640))
}

func (s *site) backUp(t *testing.T, name string, wantRead int64) backup.Volume {
	t.Helper()
	s.job.Backup = name
	saved, err := s.Save(t.Context(), s.job, s.source)
	if must(t, err); saved.Read != wantRead {
		t.Errorf("backup %s has read %d files, want %d", name, saved.Read, wantRead)
	}
	return backup.Volume{Name: s.job.Volume, Claim: s.job.Claim, Snapshot: saved.Snapshot, Files: saved.Files}
}

// describe is all that a restore has to keep of a directory.
func describe(t *testing.T, dir string) (text string) {
	t.Helper()
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		stat, attribute := info.Sys().(*syscall.Stat_t), make([]byte, 16)
		n, _ := unix.Lgetxattr(path, "user.note", attribute)
		target, _ := os.Readlink(path)
		var data []byte
		if info.Mode().IsRegular() {
			data, err = os.ReadFile(path)
		}
		text += fmt.Sprintf("%q %v %d:%d links=%d %d %q %q %d %.8x\n", strings.TrimPrefix(path, dir), info.Mode(), stat.Uid,
			stat.Gid, stat.Nlink, info.ModTime().UnixNano(), attribute[:max(n, 0)], target, len(data), data)
		return err
	}))
	return text
}

func TestOnlyChangesAreReadAndAllComesBack(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	at := func(name string) string { return filepath.Join(s.source.Dir, name) }
	s.write(t, "large", 3<<20)
	s.write(t, "odd\n\xff name", 10)
	s.write(t, "linked", 10)
	must(t, errors.Join(os.Link(at("linked"), at("link")), os.Symlink("/nowhere", at("symlink")), os.Mkdir(at("empty"), 0o750),
		unix.Mkfifo(at("fifo"), 0o600), unix.Setxattr(at("large"), "user.note", []byte("kept"), 0),
		os.Chown(at("large"), 77, 88), os.Chown(at("."), 999, 999), os.Chmod(at("."), 0o710|os.ModeSetgid)))
	first, before := s.backUp(t, "1", 4), describe(t, s.source.Dir)

	info, err := os.Stat(at("large"))
	must(t, err)
	s.write(t, "large", 3<<20)
	must(t, os.Chtimes(at("large"), info.ModTime(), info.ModTime())) // only its ctime tells
	s.backUp(t, "2", 1)

	// A restored volume is as a copy after a failover: other inodes and ctimes, at another path.
	s.source = Source{Dir: t.TempDir(), Peer: "h2"}
	must(t, s.Restore(t.Context(), first, s.source.Dir))
	if after := describe(t, s.source.Dir); after != before {
		t.Errorf("saved:\n%srestored:\n%s", before, after)
	}
	s.write(t, "large", 100)
	third := s.backUp(t, "3", 4) // size and mtime alone would miss changes

	_, err = s.ask(t.Context(), "tag", "--add", keepTag, first.Snapshot) // which changes its ID
	must(t, err)
	must(t, s.Prune(t.Context(), "ab", func(name string) bool { return name != "3" }))
	if left, err := s.snapshots(t.Context()); len(left) != 2 || err != nil {
		t.Errorf("left are %v, %v", left, err)
	}
	must(t, errors.Join(s.Check(t.Context()), Repository{Access: s.Access}.Verify(t.Context(), first)))
	third.Snapshot = "00000000"
	wantError(t, s.Verify(t.Context(), third), "has no snapshot")
}

func TestDamageIsNoticed(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	s.write(t, "file", 1<<20)
	v := s.backUp(t, "1", 1)
	packs, err := filepath.Glob(filepath.Join(s.Address, "data/*/*"))
	must(t, err)
	for _, pack := range packs {
		if info, err := os.Stat(pack); err == nil && info.Size() > 1<<19 {
			must(t, os.WriteFile(pack, make([]byte, info.Size()+1), 0o600))
		}
	}
	wantError(t, s.Verify(t.Context(), v), "restic dump")
	wantError(t, s.Restore(t.Context(), v, t.TempDir()), "restic restore")
	wantError(t, s.Check(t.Context()), "restic check")
}

func TestMistakesAreExplained(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	other := *s
	other.Password = []byte("mule")
	_, err := other.Open(t.Context())
	wantError(t, err, "the password is wrong")

	other = *s
	other.Address = t.TempDir() // a mount point without its mount
	_, err = other.Save(t.Context(), s.job, s.source)
	wantError(t, err, "mount a directory on all of them")

	other.Address += "/missing"
	_, err = other.Open(t.Context())
	wantError(t, err, "mount the disk or the share")

	s.job.Claim = "../data"
	_, err = s.Save(t.Context(), s.job, s.source)
	wantError(t, err, "is not a claim")
}

func TestAFullTargetIsExplained(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("restic retries for up to 15 minutes")
	}
	small := t.TempDir()
	if err := unix.Mount("tmpfs", small, "tmpfs", 0, "size=1m"); err != nil {
		t.Fatal("mount a small disk:", err)
	}
	t.Cleanup(func() { must(t, unix.Unmount(small, unix.MNT_DETACH)) })
	s := newSite(t, small)
	s.write(t, "file", 2<<20)
	_, err := s.Save(t.Context(), s.job, s.source)
	wantError(t, err, "free disk space there")
}

func TestTheLockOfAKilledResticIsRemoved(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	cmd := exec.CommandContext(t.Context(), program, "backup", "--stdin", "--no-cache", "--repo", s.Address)
	cmd.Env = append(os.Environ(), "RESTIC_PASSWORD=horse")
	_, err := cmd.StdinPipe()
	must(t, errors.Join(err, cmd.Start()))
	poll.NoError(t, time.Minute, func() error {
		if locks, _ := filepath.Glob(filepath.Join(s.Address, "locks", strings.Repeat("?", 64))); len(locks) == 0 {
			return errors.New("there is no lock")
		}
		return nil
	})
	must(t, cmd.Process.Kill())
	wantError(t, cmd.Wait(), "killed")
	if _, err := s.ask(t.Context(), "prune"); !errors.Is(err, errLocked) {
		t.Fatalf("a prune beside the lock: %v", err)
	}
	must(t, s.Prune(t.Context(), "ab", func(string) bool { return false }))
}

func TestResticSeesAVolumeReadOnlyAndFollowsNoLink(t *testing.T) {
	privileged.Require(t)
	dir := t.TempDir()
	must(t, os.Symlink(t.TempDir(), filepath.Join(dir, "link")))
	m, err := Repository{Dir: t.TempDir()}.mount(dir, "shop/data", false)
	must(t, err)
	var listed, written error
	must(t, thread.Run(func() error {
		if err := prepareThread(m); err != nil {
			return err
		}
		_, listed = os.ReadDir(m.top + "/shop/data/link")
		written = os.WriteFile(m.top+"/shop/data/file", nil, 0o600)
		return nil
	}))
	if !errors.Is(listed, unix.ELOOP) || !errors.Is(written, unix.EROFS) {
		t.Errorf("through the link: %v; a write: %v", listed, written)
	}
	if left, err := os.ReadDir(m.top); len(left) > 0 || err != nil {
		t.Errorf("others see %v, %v", left, err)
	}
}

// pretend puts a script in the place of restic.
func pretend(t *testing.T, script string) Repository {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\n"+script), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return Repository{Access: Access{Address: dir}, Dir: dir}
}

func TestASnapshotWithoutAnyOfItsFilesFails(t *testing.T) {
	privileged.Require(t)
	r := pretend(t, `echo "$SAID" >&2; echo '{"message_type":"summary","snapshot_id":"12345678"}'; exit 3`)
	at, err := r.mount(t.TempDir(), "shop/data", false)
	must(t, err)
	said := fmt.Sprintf(`SAID={"message_type":"error","error":{},"during":"archival","item":"%s/shop/data/gone"}`, at.top)
	_, err = r.save(t.Context(), call{args: []string{"backup"}, env: []string{said}, mount: at})
	if err == nil || strings.Contains(err.Error(), "message_type") {
		t.Errorf("got %v", err)
	}
}

func TestNoPasswordIsInAnError(t *testing.T) {
	r := pretend(t, `printf 'Fatal: %s \033[31m\n' "$RESTIC_REPOSITORY" >&2; exit 1`)
	r.Address = "rest:https://anna:se/cr@et@localhost/site"
	opened, err := r.Open(t.Context())
	wantError(t, err, "Fatal: rest:https://anna:***@localhost/site")
	if said := fmt.Sprint(opened, err); strings.Contains(said, "cr@") || strings.Contains(said, "\033") {
		t.Errorf("%q", said)
	}
}

func TestResticIsInterruptedWithItsContext(t *testing.T) {
	r := pretend(t, `trap 'echo unlocked >&2; exit 130' INT; echo ready >&2; while :; do sleep 0.1; done`)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	wantError(t, r.run(ctx, call{args: []string{"backup"}, stderr: func([]byte) { cancel() }}), "unlocked")
}

func TestWhatIsMissingIsNamed(t *testing.T) {
	bucket := Repository{Access: Access{Address: "s3:http://localhost/bucket"}}
	wantError(t, bucket.reachable([]string{"HOME=" + t.TempDir()}), "AWS_ACCESS_KEY_ID")
	must(t, bucket.reachable([]string{"AWS_ACCESS_KEY_ID=id"}))
	for address, want := range map[string]string{
		"s3://bucket/prefix": "s3:https://", "nas:/backups": "sftp:", "backups": "absolute path", "/mnt": "is empty",
	} {
		_, err := Settings{Address: address, PasswordFile: os.DevNull}.Access()
		wantError(t, err, want)
	}
	t.Setenv("PATH", t.TempDir())
	_, err := Repository{Access: Access{Address: t.TempDir()}}.Open(t.Context())
	wantError(t, err, "apt install restic")
}

func TestHowChangesAreFound(t *testing.T) {
	now := time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		parent string // its tags
		linked bool
		want   string
	}{
		{"", false, "--force"},
		{"peer=h1", false, "--parent p"},
		{"peer=h2", false, "--force"},
		{"peer=h1", true, "--parent p --ignore-ctime --tag quick=2026-03-01"},
		{"peer=h1 quick=2026-02-20", false, "--parent p --tag quick=2026-02-20"},
		{"peer=h2 quick=2026-02-20", true, "--force"},
		{"peer=h1 quick=2026-01-20", false, "--force"},
		{"peer=h1 quick=2031-01-20", false, "--force"},
	} {
		var earlier []snapshot
		if c.parent != "" {
			earlier = []snapshot{{ID: "older"}, {ID: "p", Tags: strings.Fields(c.parent)}}
		}
		if got := strings.Join(comparison(earlier, Source{Peer: "h1", Linked: c.linked}, now), " "); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestAnUnreadableFileIsNamedAndTheRestIsSaved(t *testing.T) {
	privileged.Require(t)
	r := pretend(t, `echo '{"message_type":"error","error":{"Err":5},"during":"archival","item":"shop/data/bad"}' >&2
echo '{"message_type":"summary","snapshot_id":"12345678","files_new":2}'; exit 3`)
	at, err := r.mount(t.TempDir(), "shop/data", false)
	must(t, err)
	saved, err := r.save(t.Context(), call{args: []string{"backup"}, mount: at})
	if err != nil || saved.Damaged != `"bad"` {
		t.Errorf("%+v, %v", saved, err)
	}
}

func TestTimeAloneIsNoProgress(t *testing.T) {
	steps := 0
	fmt.Fprint(counters(stall.OnProgress(t.Context(), func() { steps++ })),
		"repacking packs\n[0:10] 1 / 9 packs\n[0:20] 1 / 9 packs\n[0:30] 2 / 9 packs\n")
	if steps != 3 {
		t.Errorf("%d steps, want 3", steps)
	}
}

func TestRotIsFoundInItsPart(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	s.write(t, "file", 1<<20)
	s.backUp(t, "1", 1)
	all := Part{N: 1, Of: 1, Rate: 8 << 20}
	must(t, s.ReadPart(t.Context(), all))
	packs, err := filepath.Glob(filepath.Join(s.Address, "data/*/*"))
	must(t, err)
	for _, pack := range packs {
		if data, err := os.ReadFile(pack); err == nil && len(data) > 1<<19 {
			data[1000]++
			must(t, os.WriteFile(pack, data, 0o600))
		}
	}
	if err := s.ReadPart(t.Context(), all); !errors.Is(err, ErrDamaged) {
		t.Errorf("a changed byte: %v", err)
	}
	s.Address += "/away"
	if err := s.ReadPart(t.Context(), all); err == nil || errors.Is(err, ErrDamaged) {
		t.Errorf("a repository that is away: %v", err)
	}
}
