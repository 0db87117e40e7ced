package folders

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/extract"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

// someFiles has all that a move has to keep. large takes several batches.
const someFiles = `mkdir -p a/deep empty z; head -c 5000000 /dev/urandom >large; ln large z/large
	head -c 300000 /dev/urandom >a/photo; ln a/photo a/twin; ln a/photo z/photo; echo text >'a/deep/two words'; touch a/nothing
	truncate -s 20M sparse; echo middle | dd of=sparse bs=1M seek=9 conv=notrunc status=none; ln -s a/photo link; mkfifo pipe
	chown 7:8 large a; chmod 400 large; touch -d 2001-01-01 large a/photo a z`

// listing prints a tree's contents, and after a line of dashes its metadata.
const listing = `find . -type f -exec cksum {} + | sort -k3; echo ---
	find . ! -type d -printf '%p %y %n %m %U:%G %T@ %l\n' -o -printf '%p %m %U:%G %T@\n' | sort`

// site is a disk with a folder, its pool and its record.
type site struct {
	*testing.T
	top, program string
	pools        *pools.Offline
}

func (s *site) must(errs ...error) {
	s.Helper()
	if err := errors.Join(errs...); err != nil {
		s.Fatal(err)
	}
}

func (s *site) sh(dir, script string, args ...string) string {
	s.Helper()
	cmd := exec.Command("sh", append([]string{"-ec", script}, args...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func (s *site) open(dir string) (pools.Store, error) {
	return btrfs.Open(btrfs.Config{Dir: dir, Log: slog.New(slog.DiscardHandler), Reserve: 1})
}

// boot mounts a disk while do runs.
func (s *site) boot(image string, do func()) {
	s.sh("/", `mount -o loop,noinit_itable,commit=600 "$0" "$1"`, image, s.top)
	s.pools = &pools.Offline{Dir: s.top + "/volumes", Open: s.open, Log: slog.New(slog.DiscardHandler)}
	defer func() {
		s.must(s.pools.Close())
		s.sh("/", `umount -l "$0"/volumes/replicated/pool "$0"/data 2>/dev/null || true; umount -l "$0"`, s.top)
	}()
	do()
}

func (s *site) offline() Offline {
	return Offline{
		Machine: folder.Machine(s.top), Out: io.Discard, Local: s.pools.Newest, Withdrawal: s.pools.Withdrawal,
		Program: func() (string, error) { return s.program, nil },
	}
}

func (s *site) record() *record {
	all, err := readRecords(folder.Machine(s.top))
	s.must(err)
	return all[0]
}

// attach makes a live folder with outdated hidden files, and returns the listing of its volume.
func (s *site) attach() string {
	store, err := s.open(s.top + "/volumes/replicated")
	s.must(err)
	s.must(store.Create(s.Context(), "photos", 0))
	files, err := store.Path("photos")
	s.must(err)
	s.sh(files, someFiles)
	_, err = store.Snapshot(s.Context(), "photos")
	s.sh(s.top, `mkdir -p data/a; echo old >data/large; echo gone >data/a/gone`)
	r := newRecord(folder.Machine(s.top), folder.Entry{Namespace: "app", Claim: "data", Path: s.top + "/data"})
	r.VolumeName, r.Files = "photos", scratch
	table := contents.Pool{Name: "big", Volumes: []contents.Volume{{Name: "photos", Path: "/mnt/elsewhere/data"}}}
	s.must(contents.Write(s.top+"/volumes", table, contents.Store{}))
	s.must(err, store.(io.Closer).Close(), at(r, place.cover), r.enter(covered))
	return s.sh(files, `sync -f .; sync -f "$0"; `+listing, s.top)
}

// stepwise moves little at a time, and cuts the power around each step.
type stepwise struct {
	program
	cut func()
}

func (s stepwise) outline(ctx context.Context, from, to *os.File) error {
	s.cut()
	defer s.cut()
	return s.program.outline(ctx, from, to)
}

// move also cuts at some moments within a batch.
func (s stepwise) move(ctx context.Context, from, to *os.File, _ int64) (mountwire.Progress, error) {
	defer s.cut()
	var cutting sync.WaitGroup
	defer cutting.Wait()
	cutting.Go(func() { time.Sleep(time.Duration(5+time.Now().Nanosecond()%30) * time.Millisecond); s.cut() })
	return s.program.move(ctx, from, to, 2<<20)
}

func (s stepwise) fingerprint(ctx context.Context, dir *os.File) (string, error) {
	s.cut()
	return s.program.fingerprint(ctx, dir)
}

// move releases the folder by a move, with a call of cut after each step.
func (s *site) move(cut func()) {
	o, r := s.offline(), s.record()
	s.must(at(r, func(p place) error {
		d := directory{p, stepwise{o.Program, cut}, mount{record: r, machine: o.Machine}}
		err := o.move(d, func(m mover) error {
			return m.begin(s.Context(), func(withdraw func() error) error { cut(); defer cut(); return withdraw() })
		})
		cut()
		return errors.Join(err, d.restore())
	}))
}

// byHand follows the cover's notice, and returns the contents that this gives; "": it has no commands.
func (s *site) byHand() string {
	text, err := os.ReadFile(filepath.Join(s.top, "data", folder.Notice))
	s.must(err)
	other, pool, script := s.TempDir(), s.TempDir(), ""
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "  ") && strings.Contains(string(text), interrupted) {
			script += strings.NewReplacer("/OTHER/DISK", other, "/tmp/pool", pool).Replace(line)
		}
	}
	if script == "" {
		return ""
	}
	defer s.sh("/", `umount "$0"`, pool)
	if !strings.Contains(script, " dd ") {
		script = fmt.Sprintf("(%s) || %s", script, strings.ReplaceAll(script[strings.Index(script, "  cp"):], ".withdrawn", ""))
	}
	s.sh(s.top+"/data", script)
	sums, _, _ := strings.Cut(s.sh(other+"/files", listing), "---")
	return sums
}

// extracted is the listing of what `rookery pools extract` gives; "": the pool has nothing of the folder.
func (s *site) extracted() string {
	disk, err := extract.Open(s.top, func() (string, error) { return s.program, nil })
	s.must(err)
	defer func() { s.must(disk.Close()) }()
	if s.must(disk.Pools[0].Faults...); len(disk.Items) == 0 {
		return ""
	}
	item := disk.Items[0]
	out, err := disk.Prepare(s.TempDir(), disk.Items)
	s.must(err, item.Measure(s.Context()))
	defer out.Close()
	failed := func(path string, err error) { s.Errorf("extract %s: %v", path, err) }
	s.must(out.Write(s.Context(), item, extract.Observer{Progress: func(int64) {}, Failed: failed}))
	return s.sh(out.Path(item.Target), listing)
}

func TestPowerCutsInAMove(t *testing.T) {
	privileged.Require(t)
	s, disks := &site{T: t, top: t.TempDir(), program: t.TempDir() + "/mount"}, t.TempDir()
	s.sh(".", `go build -o "$0" ../../cmd/mount`, s.program)
	// The disks are files on a btrfs, which copies them as they are at one moment: with what has reached them.
	s.sh("/", `truncate -s 4G "$0"; mkfs.btrfs -q "$0"; mount -o loop,nobarrier "$0" "$1"; cd "$1"
		truncate -s 3G disk; mkfs.ext4 -q -m 0 -b 4096 -J size=4 disk`, filepath.Join(t.TempDir(), "disks.img"), disks)
	defer s.sh("/", `umount -l "$0"`, disks)
	want, cuts := "", []string{disks + "/disk"}
	s.boot(cuts[0], func() {
		want = s.attach()
		s.move(func() {
			cuts = append(cuts, fmt.Sprint(cuts[0], len(cuts)))
			s.sh("/", `cp --reflink=always "$0" "$1"`, cuts[0], cuts[len(cuts)-1])
		})
	})
	for _, image := range cuts {
		s.boot(image, func() { s.goOn(want) })
		s.must(os.Remove(image))
	}
}

// goOn checks a disk after a power cut, by extraction, by hand and by another release.
func (s *site) goOn(want string) {
	r := s.record()
	if got := s.extracted(); got != want && (got != "" || r.Move != moved) {
		s.Errorf("with %s, the extraction has\n%s\nand not\n%s", r.stored, got, want)
	}
	if hasCover(r) {
		if got := s.byHand(); !strings.HasPrefix(want, got) || got == "" && r.Move == moving {
			s.Errorf("with %s, the notice leads to\n%s", r.stored, got)
		}
	}
	volume, _, err := s.pools.Newest(context.Background(), "photos")
	if s.must(err); volume != "" && s.sh(volume, listing) != want {
		s.Errorf("with %s, the pool has a volume that is not whole", r.stored)
	}
	s.must(s.offline().Release(s.Context()))
	if got := s.sh(r.Path, listing); got != want || len(s.record().Kept) > 0 {
		s.Errorf("after %s, the folder has\n%s\nand not\n%s", r.stored, got, want)
	}
	if left := s.sh(s.top, "ls volumes/replicated/pool"); strings.Contains(left, "withdrawn") {
		s.Errorf("after %s, the pool has %s", r.stored, left)
	}
}

func TestOnlyTheUserGivesUpASnapshot(t *testing.T) {
	privileged.Require(t)
	s, image := &site{T: t, top: t.TempDir(), program: t.TempDir() + "/mount"}, t.TempDir()+"/disk"
	s.sh(".", `go build -o "$0" ../../cmd/mount; truncate -s 4G "$1"; mkfs.ext4 -q -m 0 -J size=4 "$1"`, s.program, image)
	s.boot(image, func() {
		want, r := s.attach(), s.record()
		r.UserSnapshots = []string{"mine"}
		s.must(r.save())
		s.sh(s.top+"/volumes", `echo "$0" >ledger.json; cd replicated/pool
			for name in mine point other; do mkdir $name; btrfs -q subvolume snapshot -r photos/2* $name/; done`,
			`{"entries": {"mine": {"about": {"claim": "app/mine", "frozen": true}},
				"point": {"about": {"claim": "app/data-20260101-120000", "frozen": true}},
				"other": {"about": {"claim": "app/db-20260101-120000", "frozen": true}}}}`)
		for _, agreed := range []bool{false, true} {
			o, left := s.offline(), "mine other photos point"
			if o.DiscardSnapshots = agreed; agreed {
				left = "other"
			}
			err := at(r, func(p place) error {
				return o.move(directory{p, program(o.Program), mount{record: r, machine: o.Machine}}, func(m mover) error {
					return o.beginMove(t.Context(), m, noRoom{Room: mountwire.Room{Needed: 9 << 30, Free: 2 << 30}})
				})
			})
			if got := s.sh(s.top, "echo $(ls volumes/replicated/pool)"); got != left+"\n" || lacksRoom(err) == agreed {
				t.Fatalf("agreed %v: the pool has %s, %v", agreed, got, err)
			}
		}
		if s.must(s.offline().Release(t.Context())); s.sh(r.Path, listing) != want {
			t.Error("the folder differs")
		}
	})
}

func TestMain(m *testing.M) { os.Exit(volumetest.Main(m)) }
