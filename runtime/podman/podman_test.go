package podman

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/runtimetest"
)

func TestConformance(t *testing.T) {
	requirePodman(t)
	program := buildGuest(t)
	s := startService(t)
	load(t, s, guestArchive(t, guestImage, program))
	first := newRuntime(t, s.socket, "info")
	if err := first.Prepare(t.Context()); err != nil { // or a test of events hears of it
		t.Fatal(err)
	}
	info, err := first.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckVersion(info); err != nil {
		t.Error(err)
	}
	if info.StoreFree <= 0 {
		t.Errorf("info is %+v", info)
	}
	other := map[string]string{"wrapped": s.second(t, "wrapped")}
	t.Run("suite", func(t *testing.T) {
		runtimetest.Run(t, runtimetest.Subject{
			Connect: func(t *testing.T, owner string) runtime.Runtime {
				return newRuntimeWith(t, Config{Socket: s.socket, Owner: owner, Handlers: other})
			},
			Image:     guestImage,
			Program:   guestProgram,
			Archive:   guestArchive(t, "localhost/loaded:1", program),
			Removable: guestArchive(t, "localhost/removable:1", program),
			Handler:   "wrapped",
			Ran: func(id string) (bool, error) {
				calls, err := os.ReadFile(s.dir + "/wrapped.log")
				return strings.Contains(string(calls), "start "+id+"\n"), err
			},
			Processes: true,
		})
	})
	t.Run("pins", func(t *testing.T) { testPins(t, s) })
	t.Run("layers", func(t *testing.T) { testOneHeir(pinTest{t, s, newRuntime(t, s.socket, "layers")}) })
}

// TestPrepareClearsUp starts where a daemon was killed between making the pod that
// builds the image of infra containers and removing it.
func TestPrepareClearsUp(t *testing.T) {
	requirePodman(t)
	s := startService(t)
	r := newRuntime(t, s.socket, "a")
	if _, err := r.createPod(t.Context(), podSpec("a", runtime.SandboxSpec{Name: "rookery-prepare-a"})); err != nil {
		t.Fatal(err)
	}
	if err := r.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	if list, err := r.List(t.Context(), nil); err != nil || len(list) != 0 {
		t.Errorf("left behind: %v, %v", list, err)
	}
}

// While a container hangs Podman does not describe itself, and images are read from its storage all the same.
func TestStorageIsKnownFromAContainer(t *testing.T) {
	requirePodman(t)
	s := startService(t)
	r, asked := newRuntime(t, s.socket, "a"), newRuntime(t, s.socket, "b")
	box, err := r.RunSandbox(t.Context(), runtime.SandboxSpec{Name: "a", ShareProcesses: true})
	if err != nil {
		t.Fatal(err)
	}
	defer r.RemoveSandbox(t.Context(), box.ID)
	want, err := asked.bundleDirs(t.Context())
	if got := r.bundles.Load(); err != nil || got == nil || *got != want || r.described.Load() != nil {
		t.Errorf("it has %+v, and has asked: %t; want %+v, %v", got, r.described.Load() != nil, want, err)
	}
}

func TestUnavailable(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "none.sock")
	r := newRuntime(t, socket, "a")
	_, err := r.List(t.Context(), nil)
	if !errors.Is(err, runtime.ErrUnavailable) || !strings.Contains(err.Error(), socket) || !strings.Contains(err.Error(), "systemctl enable --now podman.socket") {
		t.Errorf("error is %v", err)
	}
	_, err = r.Exec(t.Context(), "id", runtime.ExecOptions{Command: []string{"a"}})
	if !errors.Is(err, runtime.ErrUnavailable) {
		t.Errorf("exec: %v", err)
	}
	err = r.Events(t.Context(), nil, nil)
	if !errors.Is(err, runtime.ErrUnavailable) {
		t.Errorf("events: %v", err)
	}
}

// TestHang calls an engine that accepts connections and never answers.
func TestHang(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "hang.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	r := newRuntime(t, socket, "a")
	for name, f := range map[string]func(context.Context) error{
		"info": func(ctx context.Context) error { _, err := r.Info(ctx); return err },
		"ping": r.Ping,
		"list": func(ctx context.Context) error { _, err := r.List(ctx, nil); return err },
		"run": func(ctx context.Context) error {
			_, err := r.RunSandbox(ctx, runtime.SandboxSpec{Name: "a"})
			return err
		},
		"stop":   func(ctx context.Context) error { return r.StopContainer(ctx, "a", time.Second) },
		"remove": func(ctx context.Context) error { return r.RemoveSandbox(ctx, "a") },
		"exec": func(ctx context.Context) error {
			_, err := r.Exec(ctx, "a", runtime.ExecOptions{Command: []string{"a"}})
			return err
		},
		"load": func(ctx context.Context) error { _, err := r.LoadImage(ctx, strings.NewReader("x")); return err },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
			defer cancel()
			began := time.Now()
			if err := f(ctx); !errors.Is(err, context.DeadlineExceeded) || name != "exec" && !strings.Contains(err.Error(), "systemctl restart podman.service") {
				t.Errorf("error is %v", err)
			}
			if took := time.Since(began); took > 20*time.Second {
				t.Errorf("returned after %s", took)
			}
		})
	}
}

// An engine that greets and then answers nothing, as Podman does whose database is locked.
func TestPingGetsMoreThanAGreeting(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "deaf.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	asked := make(chan string, 1)
	end := make(chan struct{})
	srv := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/_ping") {
			w.Header().Set("Libpod-API-Version", "4.3.1")
			return
		}
		select {
		case asked <- r.URL.Path:
		default:
		}
		<-end
	})}
	go srv.Serve(l)
	t.Cleanup(func() { close(end); srv.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if err := newRuntime(t, socket, "a").Ping(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error is %v", err)
	}
	select {
	case <-asked:
	default:
		t.Error("nothing but the greeting was asked for")
	}
}

// Podman's handler crashes when the image is removed while it reads it.
func TestCrashedLookupIsRepeated(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "crash.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32
	srv := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/_ping"):
			w.Header().Set("Libpod-API-Version", "4.3.1")
		case asked.Add(1) == 1:
			w.WriteHeader(http.StatusInternalServerError)
			io.WriteString(w, `{"cause":"runtime error: invalid memory address or nil pointer dereference","message":"runtime error: invalid memory address or nil pointer dereference","response":500}`)
		default:
			w.WriteHeader(http.StatusNotFound)
			io.WriteString(w, `{"cause":"image not known","message":"a: image not known","response":404}`)
		}
	})}
	go srv.Serve(l)
	t.Cleanup(func() { srv.Close() })
	if _, err := newRuntime(t, socket, "a").Image(t.Context(), "localhost/a:1"); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("error is %v", err)
	}
}

func TestCheckVersion(t *testing.T) {
	for version, ok := range map[string]bool{"4.3.1": true, "4.3.0": true, "4.9.5-rhel": true, "5.2.0": true, "4.2.9": false, "3.4.4": false, "": false, "new": false} {
		if err := CheckVersion(runtime.Info{Version: version}); (err == nil) != ok {
			t.Errorf("%q: %v", version, err)
		}
	}
}

func TestLacks(t *testing.T) {
	for version, want := range map[string]string{
		"4.3.1": "podman system check", "4.9.5-rhel": "podman system check", "5.1.9": "podman system check",
		"5.2.0": "", "5.2.0-rhel": "", "5.8.1": "", "6.1.1": "", "7.0.0": "newer than rookery was made for", "4.2.0": "", "new": "",
	} {
		have := strings.Join(Lacks(runtime.Info{Version: version}), "; ")
		if want == "" && have != "" || !strings.Contains(have, want) {
			t.Errorf("%q lacks %q, want %q", version, have, want)
		}
	}
}

func TestPrepareWhileAnImageIsStored(t *testing.T) {
	var lists atomic.Int32
	r := fakePodman(t, "4.3.1", func(w http.ResponseWriter, req *http.Request) {
		switch {
		case strings.HasSuffix(req.URL.Path, "/_ping"):
		case !strings.HasSuffix(req.URL.Path, "/images/json"):
			http.Error(w, `{"cause": "no such pod", "response": 404}`, http.StatusNotFound)
		case lists.Add(1) == 1:
			http.Error(w, `{"message": "locating item named \"manifest\" for image", "response": 500}`, http.StatusInternalServerError)
		default:
			io.WriteString(w, `[{"RepoTags": ["localhost/podman-pause:4.3.1-0"]}]`)
		}
	})
	if err := r.Prepare(t.Context()); err != nil || lists.Load() != 2 {
		t.Errorf("after %d lists: %v", lists.Load(), err)
	}
}
