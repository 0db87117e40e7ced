package pools

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
)

func shell(t *testing.T, script string, args ...string) {
	t.Helper()
	if out, err := exec.Command("sh", append([]string{"-ec", script}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// startOnBtrfs runs a set whose volumes want a pool. It does not open the default one.
func startOnBtrfs(t *testing.T, dir, pool string) (s *Set, stop func()) {
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	s, err := New(Config{
		Dir: dir, Changed: func() {}, Log: log, Room: func(string) (int64, error) { return 1 << 30, nil },
		Wanted: func(string) (string, bool) { return pool, true },
		Open: func(dir string) (Store, error) {
			return btrfs.Open(btrfs.Config{Dir: dir, Log: log, Step: 128 << 20, Reserve: 1})
		},
	})
	must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) }) // it has no error
	return s, func() { cancel(); running.Wait() }
}

// The disk fills up below a sparse image while no daemon runs. The next one restarts during the recovery.
func TestAReadOnlyPoolRecovers(t *testing.T) {
	privileged.Require(t)
	for _, pool := range []string{volume.DefaultPool, "big"} {
		t.Run(pool, func(t *testing.T) {
			t.Parallel()
			disk, data := t.TempDir(), t.TempDir()
			shell(t, `truncate -s 300M "$0"; mkfs.ext4 -q -m 0 -b 4096 -J size=4 "$0"; mount -o loop,nobarrier "$0" "$1"`,
				filepath.Join(t.TempDir(), "disk"), disk)
			if pool == volume.DefaultPool {
				data = disk
			}
			s, stop := startOnBtrfs(t, data, pool)
			defer func() {
				stop()
				must(t, errors.Join(s.all()[0].release(unix.MNT_DETACH), unix.Unmount(disk, unix.MNT_DETACH)))
			}()
			if pool != volume.DefaultPool {
				must(t, s.Add(pool, disk))
			}
			store, err := s.Replicated()
			must(t, err)
			must(t, errors.Join(store.Create(t.Context(), "db", 0), s.Local().Create(t.Context(), "cache", 0)))
			path, err := store.Path("db")
			must(t, err)
			pod, err := os.Open(path)
			must(t, err)
			defer pod.Close()
			stop()
			shell(t, `echo synced >"$1/rows"; sync -f "$1"; fstrim "$0/replicated/pool"
				for size in 16M 1M 64K 4K; do while fallocate -l $size "$0/filler.$((n += 1))"; do :; done; done
				for i in $(seq 500); do echo >"$1/$i" && sync -f "$1" || true; mkdir "$1/d$i" || exit 0; done; exit 1`, disk, path)

			until := func(what string, is func() bool) { t.Helper(); poll.Until(t, time.Minute, what, is) }
			told := func() (readOnly, ever bool) {
				p := s.List()[len(s.List())-1]
				return p.ReadOnly, !p.TurnedReadOnly.IsZero()
			}
			for range 2 {
				stop()
				s, stop = startOnBtrfs(t, data, pool)
				if _, err := s.Replicated(); (err == nil) == (pool == volume.DefaultPool) {
					t.Fatalf("the default pool opens with %v", err)
				}
				until("it is away", func() bool { readOnly, _ := told(); return readOnly && s.Away("db") != nil })
				if _, err := s.Local().Path("cache"); pool == volume.DefaultPool && errors.Join(err, s.Away("cache")) != nil {
					t.Errorf("a local volume beside it is away: %v", err)
				}
			}
			shell(t, `rm "$0"/filler.*`, disk)
			must(t, pod.Close())
			until("it is back", func() bool { return s.Away("db") == nil })
			store, err = s.Replicated()
			must(t, err)
			path, err = store.Path("db")
			must(t, err)
			shell(t, `grep -q synced "$0/rows"; echo more >>"$0/rows"; sync -f "$0"`, path)
			if got := fmt.Sprint(told()); got != "false true" {
				t.Errorf("read-only now, and ever: %s", got)
			}
		})
	}
}
