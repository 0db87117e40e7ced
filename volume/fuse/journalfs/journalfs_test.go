package journalfs

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// TestMain is the journal process too. A process that serves its own calls can hang for good.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "journal" {
		must(0, Serve(os.NewFile(3, "socket"), os.Args[2]))
		return
	}
	m.Run()
}

// served is a volume whose changes are replayed as they come.
type served struct {
	files, mount, replica string
	acknowledge           chan struct{} // each barrier waits for it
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
	process := gate.Process{Dir: dir + "/run", Program: os.Executable}
	connect := func(r gate.Request) (net.Conn, *journal.Reader, gate.Reply) {
		ours := must(process.Dial(true))
		in := journal.NewReader(ours)
		return ours, in, must(r.Call(ours, in))
	}
	first, _, reply := connect(gate.Request{Serve: "v", Dir: s.files})
	first.Close()
	s.mount = reply.Mounts["v"]
	conn, in, _ := connect(gate.Request{Feed: []string{"v"}})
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
		if err := process.End(context.Background(), func(string) bool { return false }); err != nil {
			t.Error(err)
		}
		<-done
		replica.Close()
	})
	return s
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
		value := make([]byte, 64)
		n, _ := unix.Lgetxattr(path, "user.note", value)
		if line += fmt.Sprintf(" %q %q", target, value[:max(n, 0)]); times && name != "" {
			line += fmt.Sprint(" ", st.Mtim)
		}
		lines = append(lines, line)
		return nil
	}))
	return strings.Join(lines, "\n")
}

// program makes calls below a directory, and keeps some files open.
type program struct {
	dir  string
	open [4]int
}

// call makes one that follows from a seed.
func (p *program) call(seed uint64) (what string, err error) {
	random := rand.New(rand.NewPCG(seed, 0))
	path := func() string {
		return p.dir + []string{"", "", "/d", "/e", "/d/e"}[random.IntN(5)] + "/" + string("abcde"[random.IntN(5)])
	}
	a, b, slot := path(), path(), &p.open[random.IntN(len(p.open))]
	data, offset, mode := []byte(strings.Repeat(fmt.Sprint(seed), random.IntN(1<<random.IntN(16)))), random.Int64N(20000), random.Uint32N(0o10000)
	calls := map[string]func() error{
		"open": func() error {
			fd, err := unix.Open(a, unix.O_RDWR|unix.O_CREAT|unix.O_NOFOLLOW|[]int{0, 0, unix.O_TRUNC, unix.O_APPEND, unix.O_SYNC}[seed%5], mode)
			if err == nil {
				unix.Close(*slot)
				*slot = fd
			}
			return err
		},
		"write":     func() error { _, err := unix.Pwrite(*slot, data, offset); return err },
		"write too": func() error { _, err := unix.Write(*slot, data); return err },
		"map": func() error {
			if err := unix.Ftruncate(*slot, 8192); err != nil {
				return err
			}
			memory, err := unix.Mmap(*slot, 0, 8192, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			if err != nil {
				return err
			}
			copy(memory[offset%8192:], data)
			return errors.Join(unix.Msync(memory, unix.MS_SYNC), unix.Munmap(memory))
		},
		"truncate":  func() error { return unix.Ftruncate(*slot, offset) },
		"allocate":  func() error { return unix.Fallocate(*slot, []uint32{0, 3}[seed%2], offset, 5000) },
		"chmod":     func() error { return unix.Fchmod(*slot, mode) },
		"chown":     func() error { return unix.Lchown(a, int(seed%3), int(seed%5)-1) },
		"mkdir":     func() error { return unix.Mkdir(a[:len(a)-1]+"de"[seed%2:][:1], mode) },
		"rmdir":     func() error { return unix.Rmdir(a) },
		"unlink":    func() error { return unix.Unlink(a) },
		"link":      func() error { return unix.Link(a, b) },
		"symlink":   func() error { return unix.Symlink("../nowhere", a) },
		"rename":    func() error { return unix.Rename(a, b) },
		"exchange":  func() error { return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE) },
		"xattr":     func() error { return unix.Fsetxattr(*slot, "user.note", data[:min(len(data), 9)], 0) },
		"no xattr":  func() error { return unix.Lremovexattr(a, "user.note") },
		"set times": func() error { return unix.Lutimes(a, []unix.Timeval{{Sec: 1}, {Sec: 2}}) },
	}
	names := slices.Sorted(maps.Keys(calls))
	what = names[random.IntN(len(names))]
	return what + " " + a + " " + b, calls[what]()
}

// The same calls have the same results as in a plain directory, and the journal has all that they have done.
func TestWalk(t *testing.T) {
	for seed := range uint64(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, plain := serve(t), t.TempDir()
			close(s.acknowledge)
			must(0, os.Chmod(plain, 0o777))
			ours, theirs := program{s.mount, [4]int{-1, -1, -1, -1}}, program{plain, [4]int{-1, -1, -1, -1}}
			for step := range uint64(600) {
				what, got := ours.call(seed<<16 + step)
				if _, want := theirs.call(seed<<16 + step); fmt.Sprint(got) != fmt.Sprint(want) {
					t.Fatalf("step %d, %s: %v instead of %v", step, what, got, want)
				}
			}
			for _, fd := range append(ours.open[:], theirs.open[:]...) {
				unix.Close(fd)
			}
			syncTop(s.mount)
			if got, want := picture(s.mount, false), picture(plain, false); got != want {
				t.Errorf("the mount shows\n%s\ninstead of\n%s", got, want)
			}
			if got, want := picture(s.replica, true), picture(s.files, true); got != want {
				t.Errorf("the replay has\n%s\ninstead of\n%s", got, want)
			}
		})
	}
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

func TestOnlyAFatalSignalEndsTheWaitOfASync(t *testing.T) {
	s := serve(t)
	defer close(s.acknowledge)
	cmd := exec.Command("dd", "if=/dev/zero", "of="+s.mount+"/f", "count=1", "conv=fsync") // it handles SIGUSR1
	must(0, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	poll.Until(t, 30*time.Second, "the write is replayed", func() bool {
		info, err := os.Stat(s.replica + "/f")
		return err == nil && info.Size() > 0
	})
	must(0, cmd.Process.Signal(unix.SIGUSR1))
	select {
	case err := <-ended:
		t.Fatalf("the sync has returned without its mirror: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	must(0, cmd.Process.Kill())
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Error("the program cannot be killed")
	}
}
