package journalfs

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// maxFiles is the journal process's limit of descriptors.
const maxFiles = 1000

// TestMain is the journal process too. A process that serves its own calls can hang for good.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "journal" {
		must(0, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: maxFiles, Max: maxFiles}))
		must(0, Serve(os.NewFile(3, "socket"), os.Args[2]))
		return
	}
	m.Run()
}

// served is a volume whose changes are replayed as they come.
type served struct {
	files, mount, replica string
	acknowledge           chan struct{} // each barrier waits for it
	process               gate.Process
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func serve(t *testing.T) *served {
	privileged.Require(t)
	dir := must(os.MkdirTemp("", "journalfs"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &served{files: dir + "/files", replica: dir + "/replica", acknowledge: make(chan struct{})}
	if err := errors.Join(os.Chmod(dir, 0o755), os.Mkdir(s.files, 0o777), os.Mkdir(s.replica, 0o777), os.Chmod(s.files, 0o777),
		os.Chmod(s.replica, 0o777), os.Mkdir(dir+"/run", 0o755)); err != nil {
		t.Fatal(err)
	}
	s.process = gate.Process{Dir: dir + "/run", Program: os.Executable}
	s.mount = s.add("v", s.files)
	conn, in, _ := s.connect(gate.Request{Feed: []string{"v"}})
	replica, done := must(journal.OpenTree(s.replica)), make(chan struct{})
	go func() {
		defer close(done)
		for f, err := in.Next(); err == nil; f, err = in.Next() {
			if f.Kind() == journal.KindBarrier {
				<-s.acknowledge
				_, _ = conn.Write(gate.Order{Acknowledged: f.Number()}.Frame())
			} else if err := replica.Redo(must(journal.ParseChange(f.Payload()))); err != nil {
				t.Error(err)
			}
		}
	}()
	t.Cleanup(func() {
		if err := s.process.End(context.Background(), func(string) bool { return false }); err != nil {
			t.Error(err)
		}
		<-done
		replica.Close()
	})
	return s
}

func (s *served) connect(r gate.Request) (net.Conn, *journal.Reader, gate.Reply) {
	conn := must(s.process.Dial(true))
	in := journal.NewReader(conn)
	return conn, in, must(r.Call(conn, in))
}

// add has the journal process serve a volume, and returns its mount.
func (s *served) add(name, files string) string {
	conn, _, reply := s.connect(gate.Request{Serve: name, Dir: files})
	conn.Close()
	return reply.Mounts[name]
}

// checkReplay compares the replay of the journal so far with the volume's files. Syncs must be acknowledged.
func (s *served) checkReplay(t *testing.T) {
	t.Helper()
	syncTop(s.mount)
	compare(t, "the replay", picture(s.replica, true), picture(s.files, true))
}

// compare reports the first line in which two pictures differ.
func compare(t *testing.T, what, got, want string) {
	t.Helper()
	have := strings.Split(got+"\nnothing more", "\n")
	for i, line := range strings.Split(want+"\nnothing more", "\n") {
		if have[i] != line {
			t.Fatalf("%s has\n%s\ninstead of\n%s", what, have[i], line)
		}
	}
}

// useBtrfs puts the test's temporary directories on a new btrfs.
func useBtrfs(t *testing.T) {
	privileged.Require(t)
	image, disk := filepath.Join(t.TempDir(), "image"), must(os.MkdirTemp("", "disk"))
	shell(t, disk, `truncate -s 500M "$1"; mkfs.btrfs -q "$1"; mount -o loop,noatime "$1" "$PWD"`, image)
	t.Cleanup(func() { must(0, unix.Unmount(disk, unix.MNT_DETACH)); must(0, os.Remove(disk)) })
	t.Setenv("TMPDIR", disk)
}

// shell runs a script in a directory, and returns its output.
func shell(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	cmd := exec.Command("sh", append([]string{"-ec", `cd "$0"; ` + script, dir}, args...)...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// picture has a line for each name below a directory. Files with several names show the first of them.
func picture(dir string, times bool) string {
	var lines []string
	first := map[uint64]string{}
	must(0, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		st, name := info.Sys().(*syscall.Stat_t), strings.TrimPrefix(path, dir)
		first[st.Ino] = cmp.Or(first[st.Ino], name)
		line := fmt.Sprintf("%s is %s: %o %d:%d", name, first[st.Ino], st.Mode, st.Uid, st.Gid)
		if info.Mode().IsRegular() {
			line += fmt.Sprintf(" %d bytes %.4x", st.Size, sha256.Sum256(must(os.ReadFile(path))))
		}
		target, _ := os.Readlink(path)
		fd := must(unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0))
		defer unix.Close(fd)
		if line += fmt.Sprintf(" %d %q %q", st.Rdev, target, must(beneath.Xattrs(fd))); times && name != "" {
			line += fmt.Sprint(" ", st.Mtim)
		}
		lines = append(lines, line)
		return nil
	}))
	return strings.Join(lines, "\n")
}

func syncTop(dir string) {
	fd := must(unix.Open(dir, unix.O_RDONLY|unix.O_CLOEXEC, 0))
	must(0, errors.Join(unix.Fsync(fd), unix.Close(fd)))
}

func TestAWriteUnderANameThatNobodyHasLookedUp(t *testing.T) {
	s := serve(t)
	close(s.acknowledge)
	for _, dir := range []string{s.files, s.replica} {
		must(0, errors.Join(os.MkdirAll(dir+"/x/y", 0o755), os.WriteFile(dir+"/a", nil, 0o644), os.Link(dir+"/a", dir+"/x/y/b")))
	}
	fd := must(unix.Open(s.mount+"/a", unix.O_WRONLY|unix.O_SYNC, 0))
	defer unix.Close(fd)
	must(0, unix.Unlink(s.mount+"/a"))
	must(unix.Write(fd, []byte("kept")))
	if got := string(must(os.ReadFile(s.replica + "/x/y/b"))); got != "kept" {
		t.Errorf("the replay has %q", got)
	}
}

func TestFilesAreTheCallers(t *testing.T) {
	s := serve(t)
	close(s.acknowledge)
	cmd := exec.Command("sh", "-ec", "cd "+s.mount+"; umask 027; mkdir d; echo >d/f; chmod 4755 d/f; echo >>d/f; ! echo >root")
	must(0, os.WriteFile(s.mount+"/root", nil, 0o644))
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 70, Gid: 71}}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	syncTop(s.mount)
	if got := picture(s.replica, false); !strings.Contains(got, "/d: 40750 70:71") || !strings.Contains(got, "/d/f: 100755 70:71") {
		t.Errorf("the replay has\n%s", got)
	}
}

func TestOneVolumeCannotUseUpTheDescriptorsOfAnother(t *testing.T) {
	s := serve(t)
	close(s.acknowledge)
	other := s.add("other", t.TempDir())
	open := func(path string, flags int) error {
		fd, err := unix.Open(path, flags|unix.O_CLOEXEC, 0o600)
		if err == nil {
			t.Cleanup(func() { unix.Close(fd) })
		}
		return err
	}
	for i := range 2 * maxFiles {
		must(0, open(fmt.Sprint(s.mount, "/", i), unix.O_CREAT|unix.O_RDWR))
	}
	var refused error
	for i := 0; refused == nil; i++ { // these do need descriptors
		refused = errors.Join(os.Remove(fmt.Sprint(s.mount, "/", i)), open(s.mount, unix.O_RDONLY), open(s.mount, unix.O_TMPFILE|unix.O_RDWR))
	}
	if !errors.Is(refused, unix.ENFILE) || errors.Is(refused, unix.EMFILE) {
		t.Errorf("the volume is refused with %v", refused)
	}
	for range maxFiles / 10 {
		must(0, open(other, unix.O_RDONLY))
	}
	shell(t, other, "mkdir d; echo text >d/f; ls -R; rm -r d")
}

// A container engine in a container keeps its layers so.
func TestAVolumeIsTheUpperLayerOfAnOverlay(t *testing.T) {
	const script = `mkdir -p lower/dir/deep lower/old upper work merged; echo 1 | tee lower/a lower/b lower/c lower/dir/deep/d
mount -t overlay overlay -o lowerdir=lower,upperdir=upper,workdir=work merged; trap 'umount "$0/merged"' EXIT
(cd merged; echo 2 >>a; rm b; mv c e; rm -r dir; mkdir dir; ln a old/f; find . | sort; cat a e)`
	s := serve(t)
	close(s.acknowledge)
	if got, want := shell(t, s.mount, script), shell(t, t.TempDir(), script); got != want {
		t.Errorf("the overlay has\n%s\ninstead of\n%s", got, want)
	}
	s.checkReplay(t)
}

func TestAFileHasItsBirthTime(t *testing.T) {
	useBtrfs(t)
	s := serve(t)
	must(0, os.WriteFile(s.mount+"/f", nil, 0o644))
	var got, want unix.Statx_t
	must(0, unix.Statx(unix.AT_FDCWD, s.files+"/f", 0, unix.STATX_BTIME, &want))
	must(0, unix.Statx(unix.AT_FDCWD, s.mount+"/f", 0, unix.STATX_BTIME, &got))
	var system unix.Utsname
	var major, minor int
	must(0, unix.Uname(&system))
	if must(fmt.Sscanf(string(system.Release[:]), "%d.%d", &major, &minor)); major*100+minor < 606 {
		t.Skip("FUSE has no birth times before Linux 6.6")
	}
	if got.Btime != want.Btime || want.Btime.Sec == 0 {
		t.Errorf("the birth time is %v instead of %v", got.Btime, want.Btime)
	}
}
