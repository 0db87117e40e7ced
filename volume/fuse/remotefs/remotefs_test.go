package remotefs

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, dir, script string) {
	t.Helper()
	if out, err := exec.Command("bash", "-exc", "export LC_ALL=C; cd "+dir+"\n"+script).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out[max(0, len(out)-3000):])
	}
}

// peer serves a directory in place of a daemon. Its path is the tenure.
type peer struct {
	mu       sync.Mutex
	dir      string
	readOnly bool
	latency  time.Duration // of each reply
	conn     net.Conn
}

type delayed struct {
	net.Conn
	by time.Duration
}

func (d delayed) Write(b []byte) (int, error) {
	time.Sleep(d.by)
	return d.Conn.Write(b)
}

func (p *peer) dial() (io.ReadWriteCloser, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	client, server := net.Pipe()
	p.conn = server
	go Serve(delayed{server, p.latency}, p.dir, p.dir, p.readOnly)
	go func() {
		for err := error(nil); err == nil; time.Sleep(mountwire.Beat) {
			_, err = server.Write(mountwire.Make(nil, mountwire.Alive))
		}
	}()
	return client, nil
}

// goOn ends the session with a frame, and serves dir from then on.
func (p *peer) goOn(t *testing.T, farewell byte, dir string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err := p.conn.Write(mountwire.Make(nil, farewell))
	must(t, err)
	p.dir = dir
}

func mounted(t *testing.T, p *peer) string {
	privileged.Require(t)
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		t.Fatalf("this needs /dev/fuse: %v", err)
	}
	device.Close()
	umask, dir := syscall.Umask(0), t.TempDir()
	_, err = Mount(mountwire.Job{Dir: dir, AllowOther: true}, p.dial, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(func() { syscall.Umask(umask); must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return dir
}

func TestHabits(t *testing.T) {
	p := &peer{dir: t.TempDir()}
	dir := mounted(t, p)
	must(t, os.Chmod(p.dir, 0o755))
	sh(t, t.TempDir(), "M="+dir+" V="+p.dir+`
grep "$M .*nosuid,nodev" /proc/mounts
mkdir -p t/d t/many; head -c 3000000 /dev/urandom >t/big; echo a >t/d/f; ln t/d/f t/hard; ln -s /nowhere t/sym
mkfifo t/fifo; touch t/many/{1..1100} t/$'\xff'; chown -h 12:34 t/sym t/big; chmod 4750 t/big; chmod 0 t/hard
touch -h -d '2001-02-03 04:05:06.123456789' t/sym; touch -d @0 t/big
sum() { tar c -C $1 --sort=name -H posix --pax-option=exthdr.name=x,delete=atime,delete=ctime t | md5sum; }
tar c -H posix t | tar x -C $M
test "$(sum .)" = "$(sum $V)"; test "$(sum .)" = "$(sum $M)"
cd $M
rmdir t 2>&1 | grep 'not empty'
echo one >f; sed -i s/one/two/ f; sync f .; test $(cat $V/f) = two
exec 3>>f; echo pod >>$V/f; echo mount >&3; test "$(echo $(cat f))" = 'two pod mount'
echo 'a pod has made it much longer' >$V/f; grep longer f
echo replaced >$V/new; mv $V/new $V/f; grep replaced f
exec 4<f; rm f; chmod 600 /proc/self/fd/4; grep replaced <&4
mkdir -m 2777 shared; chgrp 7 shared; cd shared; as='setpriv --reuid 5 --regid 6 --clear-groups'
$as touch own; test $(stat -c %u:%g own) = 5:7; $as cat ../t/hard 2>&1 | grep denied
cd ..; rm -r t shared; test -z "$(ls -A $V)"`)
}

func TestFullDisk(t *testing.T) {
	privileged.Require(t)
	p := &peer{dir: t.TempDir()}
	if err := syscall.Mount("tmpfs", p.dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Fatalf("this needs a tmpfs: %v", err)
	}
	defer syscall.Unmount(p.dir, syscall.MNT_DETACH)
	sh(t, mounted(t, p), "head -c 100000 /dev/zero 2>&1 >f | grep 'No space'")
}

func TestOpenFileInTheNextSession(t *testing.T) {
	for name, c := range map[string]struct {
		farewell byte
		next     string // makes the next files from $V; "": they stay
		want     error
	}{
		"restart":             {mountwire.Ended, "", nil},
		"move":                {mountwire.Leaving, "cp -a $V/d .", nil},
		"failover":            {mountwire.Ended, "cp -a $V/d .", syscall.ESTALE},
		"restore after moved": {mountwire.Leaving, "cp -a $V/d .; : >d/f", syscall.ESTALE},
	} {
		t.Run(name, func(t *testing.T) {
			next := t.TempDir()
			p := &peer{dir: next}
			dir := mounted(t, p) + "/d"
			must(t, os.Mkdir(dir, 0o755))
			cwd, err := os.OpenRoot(dir)
			must(t, err)
			defer cwd.Close()
			f, err := cwd.Create("f")
			must(t, err)
			defer f.Close()
			_, err = f.WriteString("1")
			must(t, err)
			if c.next != "" {
				next = t.TempDir()
				sh(t, next, "V="+p.dir+";"+c.next)
			}
			p.goOn(t, c.farewell, next)
			for range 2 { // also after the name was opened anew
				if _, err := f.WriteString("2"); !errors.Is(err, c.want) {
					t.Errorf("the write gives %v, want %v", err, c.want)
				}
				if got, err := cwd.ReadFile("f"); err != nil || bytes.Contains(got, []byte("12")) != (c.want == nil) {
					t.Errorf("the file has %q: %v", got, err)
				}
			}
		})
	}
}

func TestServerStaysInTheVolume(t *testing.T) {
	top := t.TempDir()
	sh(t, top, "mkdir v out; echo secret >out/f; chmod 600 out/f; ln -s ../out v/dir; ln -s $PWD/out/f v/f; mkfifo v/fifo")
	ask := func(readOnly bool, q request) syscall.Errno {
		conn, _ := (&peer{dir: top + "/v", readOnly: readOnly}).dial()
		defer conn.Close()
		a, err := newSession(conn).call(&q)
		must(t, err)
		return a.Errno
	}
	for _, q := range []request{
		{Op: opOpen, Handle: 1, Path: "f"}, {Op: opOpen, Handle: 1, Path: "dir/f"}, {Op: opOpen, Handle: 1, Path: "fifo"},
		{Op: opStat, Path: "../out"}, {Op: opStat, Path: top}, {Op: opRemove, Path: "dir/f"}, {Op: opMake, Path: "dir/new"},
		{Op: opRename, Path: "fifo", To: "dir/f"}, {Op: opLink, Path: "fifo", To: "../out/new"}, {Op: opRead}, {Op: opList},
		{Op: opSetattr, Path: "f", Set: fuse.SetAttrInCommon{Valid: fuse.FATTR_SIZE}},
	} {
		if ask(false, q) == 0 {
			t.Errorf("request %d of %q has succeeded", q.Op, q.Path)
		}
	}
	ask(false, request{Op: opSetattr, Path: "f", Set: fuse.SetAttrInCommon{Valid: fuse.FATTR_MODE, Mode: 0o777}})
	ask(false, request{Op: opLink, Path: "f", To: "second"})
	sh(t, top, `test "$(stat -c '%n %a %h %s' out/*)" = 'out/f 600 1 7'`)
	if errno := ask(true, request{Op: opRemove, Path: "f"}); errno != syscall.EROFS {
		t.Errorf("a read-only server answers %v", errno)
	}
}

func TestSilentPeerIsAnErrorWithinSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go io.Copy(io.Discard, server)
		l := &link{log: slog.New(slog.DiscardHandler), group: new(Group)}
		l.dial = func() (io.ReadWriteCloser, error) { return nil, io.ErrClosedPipe }
		l.last.Store(newSession(client))
		began := time.Now()
		for _, want := range []syscall.Errno{syscall.EIO, syscall.EHOSTDOWN, syscall.EHOSTDOWN} {
			if _, errno := l.call(func(*session) *request { return &request{Op: opWrite} }); errno != want {
				t.Errorf("the write gives %v, want %v", errno, want)
			}
		}
		if took := time.Since(began); took > silence+patience {
			t.Errorf("that took %s", took)
		}
		<-l.attempt.done
	})
}

func TestUnusedSessionEnds(t *testing.T) {
	p := &peer{dir: t.TempDir()}
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l := &link{dial: p.dial, log: slog.New(slog.NewTextHandler(&log, nil)), group: new(Group)}
		for _, files := range []int{0, 1, -1} {
			l.use(files)
			a, errno := l.call(func(*session) *request { return &request{Op: opStat} })
			time.Sleep(2 * linger)
			if errno != 0 || over(a.session.done) != (files < 1) || log.Len() > 0 {
				t.Errorf("after opening %d files: errno %d, log %q, or the session's end is wrong", files, errno, &log)
			}
		}
	})
}

func TestDfWaitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group, began := new(Group), time.Now()
		for range 40 {
			l := &link{log: slog.New(slog.DiscardHandler), group: group}
			l.dial = func() (io.ReadWriteCloser, error) { return nil, io.ErrClosedPipe }
			if errno := (&node{link: l}).Statfs(t.Context(), nil); errno != syscall.EHOSTDOWN || time.Since(began) > patience {
				t.Errorf("statfs gives %v after %s", errno, time.Since(began))
			}
		}
		time.Sleep(2 * patience)
	})
}

func TestACLs(t *testing.T) {
	dir := mounted(t, &peer{dir: t.TempDir()})
	sh(t, dir, "umask 027; mkdir d; touch f; mkfifo p; test $(stat --printf %a d f p) = 750640640; chmod 755 d")
	// user::rwx user:5:rwx group::--- mask::rwx other::---
	acl, _ := hex.DecodeString("02000000" + "01000700ffffffff0200070005000000" + "04000000ffffffff10000700ffffffff20000000ffffffff")
	must(t, syscall.Setxattr(dir+"/d", beneath.DefaultACL, acl, 0))
	sh(t, dir+"/d", `umask 077; touch f; setpriv --reuid 5 sh -c 'echo 1 >f'; setpriv --reuid 6 cat f 2>&1 | grep denied`)
}
