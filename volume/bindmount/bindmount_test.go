package bindmount

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestMain(m *testing.M) {
	if path := os.Getenv("MAP_FILE"); path != "" { // it has the file only as memory, until it gets a line
		fd, err := unix.Open(path, unix.O_RDWR, 0)
		_, unmapped := unix.Mmap(fd, 0, 1, unix.PROT_WRITE, unix.MAP_SHARED)
		fmt.Println(errors.Join(err, unmapped, unix.Close(fd)), "\nstatus 0")
		fmt.Scanln()
		return
	}
	os.Exit(volumetest.Main(m))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shell returns a function that has one Bash run a line, which must succeed.
func shell(t *testing.T, dir string, wrapper ...string) func(line string) {
	cmd := exec.Command("env", append(wrapper, "env", "LC_ALL=C", "bash")...)
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	cmd.Dir, cmd.Stderr = dir, cmd.Stdout
	must(t, errors.Join(err1, err2, cmd.Start()))
	t.Cleanup(func() { in.Close(); cmd.Wait() })
	lines := bufio.NewScanner(out)
	return func(line string) {
		t.Helper()
		_, err := io.WriteString(in, line+"; echo status $?\n")
		said := ""
		for lines.Scan() && !strings.HasPrefix(lines.Text(), "status ") {
			said += lines.Text() + "\n"
		}
		if err != nil || lines.Text() != "status 0" {
			t.Fatalf("%s: %v\n%s", line, err, said)
		}
	}
}

// bound has the subvolume pool/v on the folder data, whose FUSE mount has no server. Mounts are shared, as under systemd.
func bound(t *testing.T) (dir string, _ *Anchor, _ *Revoker) {
	privileged.Require(t)
	dir = t.TempDir()
	must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	shell(t, dir)(`mount --make-shared . && mkdir pool staged data part && truncate -s 128M img && mkfs.btrfs -q img &&
mount -o loop img pool && btrfs subvolume create pool/v && mkdir pool/v/sub && echo old >pool/v/sub/f`)
	fuse, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	must(t, errors.Join(err,
		unix.Mount("source", dir+"/staged", fuseType, 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", fuse)),
		unix.Close(fuse), unix.Mount(dir+"/staged", dir+"/data", "", unix.MS_BIND, "")))
	a, err := New(dir, "folder", "v", dir+"/pool/v")
	must(t, err)
	must(t, errors.Join(a.Show(dir+"/data", "source"), a.Show(dir+"/data", "source")))
	return dir, a, &Revoker{Log: slog.New(slog.DiscardHandler)}
}

func inUse(t *testing.T, err error, writes bool) {
	t.Helper()
	if users, _ := errors.AsType[InUse](err); len(users) != 1 || users[0].Writes != writes {
		t.Fatalf("got %#v, want one user with Writes=%v", err, writes)
	}
}

func TestRecallWaitsForOpenFiles(t *testing.T) {
	dir, a, r := bound(t)
	sh := shell(t, dir)
	sh(`test $(grep -c "$PWD/data btrfs rw,nosuid,nodev" /proc/mounts) = 1 && ! ls staged && exec 3>>data/sub/f 5<pool/v/sub/f`)
	inUse(t, r.Recall(a), true)
	sh(`echo more >&3 && touch data/new && exec 3>&-`)
	sh(fmt.Sprintf(`MAP_FILE=data/sub/f /proc/%d/exe`, os.Getpid()))
	_, err := r.EndWrites(a)
	inUse(t, err, true)
	sh("\n#")
	sh(`exec 4<data/sub/f`)
	inUse(t, r.Recall(a), false)
	if read, err := r.EndWrites(a); !read || err != nil {
		t.Fatal(read, err)
	}
	a, err = Find(dir, "folder") // as the next daemon does
	must(t, err)
	inUse(t, r.Recall(a), false)
	sh(`grep more <&4 && exec 4<&-`)
	must(t, errors.Join(r.Recall(a), a.Remove(), Tidy(dir)))
	sh(`test ! -e bound && touch pool/v/sub/f`)
}

func TestRecallReachesEveryCopy(t *testing.T) {
	dir, a, r := bound(t)
	var shells []func(string)
	for _, wrapper := range []string{"unshare -m", "unshare -m --propagation slave", "unshare -m --propagation unchanged", ""} {
		sh := shell(t, dir, strings.Fields(wrapper)...)
		sh(`D=$PWD; mkdir $$ && touch $$.f && mount --bind data $$ && mount --bind data/sub/f $$.f && cd data/sub && touch f`)
		shells = append(shells, sh)
	}
	must(t, r.Recall(a))
	for _, sh := range shells {
		sh(`mkdir d 2>&1 | grep Read-only && ! ls $D/data && ! ls $D/$$ && ! cat $D/$$.f`)
		if r.failed == nil {
			sh(`! cat f && ! ls`)
		}
	}
	must(t, a.Show(dir+"/data", "source"))
	shells[3](`cd "$PWD" && echo new >f`)
}

func TestHideLeavesPodsAndWritersTheirFiles(t *testing.T) {
	dir, a, r := bound(t)
	sh := shell(t, dir)
	sh(`D=$PWD; mount --bind pool/v part && cd data && exec 3>>sub/f`)
	must(t, r.Hide(a))
	sh(`! ls $D/data && echo late >&3 && grep late $D/part/sub/f && touch $D/part/new && exec 3>&-`)
	inUse(t, r.Recall(a), true) // its working directory could not be made read-only
	sh(`cd /`)
	must(t, r.Recall(a))
}

func TestTheFolderIsRecalledWhilePodsRun(t *testing.T) {
	dir, a, r := bound(t)
	pod, docker, sh := shell(t, dir, "unshare", "-m"), shell(t, dir, "unshare", "-m"), shell(t, dir)
	pod(`mount --bind pool/v part && mount -o remount,bind,nosuid,nodev part && cd part && exec 3>>sub/f`)
	must(t, a.WithoutPods().CheckUnused())
	docker(`mount --bind data/sub part && mount -o remount,bind,ro part && exec 3<part/f`)
	inUse(t, a.WithoutPods().CheckUnused(), false)
	inUse(t, r.Recall(a.WithoutPods()), false)
	sh(`touch data/new`)
	docker(`umount -l part`)
	inUse(t, a.WithoutPods().CheckUnused(), false)
	docker(`exec 3<&-`)
	must(t, r.Recall(a.WithoutPods()))
	sh(`! ls data`)
	pod(`echo late >&3 && touch "$PWD/newer"`)
	must(t, a.Show(dir+"/data", "source"))
	sh(`grep late data/sub/f`)
}
