package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/seal"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/fuse/remotefs"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

func TestMain(m *testing.M) {
	if os.Args[0] == "mount" {
		main()
		return
	}
	unix.Umask(0)
	m.Run()
}

// program is this program with inherited files.
func program(files []*os.File, args ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.Args[0], cmd.ExtraFiles, cmd.Env = "mount", files, append(os.Environ(), "GORACE=atexit_sleep_ms=0")
	return cmd
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// peer serves the directory that a route names, in place of a daemon.
func peer(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "Bearer valid" {
		http.Error(w, "the token has expired", http.StatusUnauthorized)
		return
	}
	conn, _, _ := http.NewResponseController(w).Hijack()
	defer conn.Close()
	fmt.Fprintf(conn, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", mountwire.Protocol)
	go func() {
		for err := error(nil); err == nil; time.Sleep(mountwire.Beat) {
			_, err = conn.Write(mountwire.Make(nil, mountwire.Alive))
		}
	}()
	remotefs.Serve(conn, r.URL.Path, "", false)
}

// machine is a keeper whose log nobody reads, and a peer.
type machine struct {
	keeper *exec.Cmd
	conn   net.Conn
	url    string
}

func newMachine(t *testing.T) *machine {
	privileged.Require(t)
	fuse, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		t.Fatalf("this needs /dev/fuse: %v", err)
	}
	fuse.Close()
	server := httptest.NewTLSServer(http.HandlerFunc(peer))
	t.Cleanup(server.Close)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: t.TempDir() + "/s"})
	must(t, err)
	defer listener.Close()
	socket, err := listener.File()
	must(t, err)
	defer socket.Close()
	m := &machine{keeper: program([]*os.File{socket}, "keep"), url: server.URL}
	log, err := m.keeper.StderrPipe()
	must(t, err)
	must(t, m.keeper.Start())
	log.Close()
	t.Cleanup(func() { m.keeper.Process.Kill(); m.keeper.Wait() })
	m.conn, err = net.Dial("unix", listener.Addr().String())
	must(t, err)
	return m
}

func (m *machine) mount(t *testing.T, volume, dir, token string) {
	t.Helper()
	t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	job := mountwire.Job{Servers: []string{m.url}, Insecure: true, Route: volume, Dir: dir, Token: token, AllowOther: true}
	m.ask(t, job)
}

func (m *machine) ask(t *testing.T, job mountwire.Job) {
	t.Helper()
	must(t, json.NewEncoder(m.conn).Encode(job))
	var failure string
	if must(t, json.NewDecoder(m.conn).Decode(&failure)); failure != "" {
		t.Fatal(failure)
	}
}

func TestKeep(t *testing.T) {
	m, volume, dir := newMachine(t), t.TempDir(), t.TempDir()
	must(t, os.Mkdir(volume+"/d", 0o755))
	expect := func(want error) {
		t.Helper()
		if err := unix.Access(dir+"/d", unix.F_OK); err != want {
			t.Fatalf("the mount gives %v, want %v", err, want)
		}
	}
	m.mount(t, volume, dir, "expired")
	expect(unix.EHOSTDOWN)
	m.keeper.Process.Kill()
	m.keeper.Wait()

	m = newMachine(t)
	m.mount(t, volume, dir, "expired")
	m.mount(t, volume, dir, "valid")
	expect(nil)
	cwd, err := os.Open(dir)
	must(t, err)
	must(t, unix.Unmount(dir, unix.MNT_DETACH))
	expect(unix.ENOENT)
	m.mount(t, volume, dir, "valid")
	m.conn.Close()
	cwd.Close()
	expect(nil)
	must(t, unix.Unmount(dir, unix.MNT_DETACH))
	must(t, m.keeper.Wait())
}

func TestAFileIsSealedWhenTheDaemonGoes(t *testing.T) {
	for withdrawn, want := range map[bool]error{false: unix.ENOTCONN, true: nil} {
		m, path := newMachine(t), t.TempDir()+"/state"
		t.Cleanup(func() { unix.Unmount(path, unix.MNT_DETACH) })
		m.ask(t, mountwire.Job{Seal: &seal.Point{Path: path, Source: "test"}})
		if must(t, os.WriteFile(path, nil, 0o644)); withdrawn {
			m.ask(t, mountwire.Job{Seal: &seal.Point{}})
		}
		m.conn.Close()
		must(t, m.keeper.Wait())
		if _, err := os.ReadFile(path); !errors.Is(err, want) {
			t.Errorf("withdrawn %t: reading gives %v, want %v", withdrawn, err, want)
		}
	}
}
