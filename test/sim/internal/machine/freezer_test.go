package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/runtime"
)

// pod starts one, and tells whether it still lives.
type pod func() (_ group, lives func() bool)

func TestFreezer(t *testing.T) {
	t.Run("real", func(t *testing.T) {
		t.Parallel()
		testFreezer(t, fence.System{Guard: []string{"/proc/self/exe", "guard"}, Dir: t.TempDir()}, func() (group, func() bool) {
			g, process, ended := group(t.TempDir()), exec.CommandContext(t.Context(), "sleep", "1000"), new(atomic.Bool)
			must(t, process.Start())
			go func() { _ = process.Wait(); ended.Store(true) }()
			must(t, errors.Join(g.create(), g.set("cgroup.procs", fmt.Sprintln(process.Process.Pid)), g.set("pids.max", "max")))
			return g, func() bool { return !ended.Load() }
		})
	})
	t.Run("simulated", func(t *testing.T) {
		t.Parallel()
		m, p := simulated(t)
		pods := 0
		testFreezer(t, p.Freezer, func() (group, func() bool) {
			pods++
			s, err := p.Runtime.RunSandbox(t.Context(), runtime.SandboxSpec{Name: fmt.Sprint("pod", pods)})
			must(t, err)
			id, err := p.Runtime.CreateContainer(t.Context(), s.ID, runtime.ContainerSpec{Name: s.Name, Image: image})
			must(t, errors.Join(err, p.Runtime.StartContainer(t.Context(), id)))
			return m.engine.group(s.ID), func() bool {
				now, err := p.Runtime.Inspect(t.Context(), s.ID)
				return err == nil && now.Containers[0].State == runtime.Running
			}
		})
	})
}

func testFreezer(t *testing.T, f peer.Freezer, start pod) {
	if _, err := f.Order(); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("before any order: %v", err)
	}
	paused, pausedLives := start()
	killed, killedLives := start()
	folders := []fence.Folder{{RunDir: t.TempDir(), Name: "default_data", Claim: "default/data", Fenced: true}}
	foldersArePaused := func(want []fence.Folder) func() bool {
		return func() bool {
			p, err := f.FolderPause()
			return err == nil && len(p.Folders) == len(want)
		}
	}
	order := fence.Order{
		Until: f.Uptime() + time.Hour, Groups: []string{string(paused), string(killed), "/gone"},
		Pausable: map[string]string{string(paused): "default/db"}, Folders: folders,
	}
	must(t, f.Tell(order))
	if got, err := f.Order(); err != nil || !reflect.DeepEqual(got, order) {
		t.Fatalf("the order is %+v, %v", got, err)
	}
	if paused.frozen() || !killedLives() || !foldersArePaused(nil)() {
		t.Fatal("something is stopped before the lease has ended")
	}
	must(t, f.Isolate(order.Until))
	poll.Until(t, time.Minute, "the folders of an isolated peer are paused", foldersArePaused(folders))
	order.Until += time.Second
	must(t, f.Tell(order))
	poll.Until(t, time.Minute, "a renewal resumes them", foldersArePaused(nil))

	order.Until = f.Uptime()
	must(t, f.Tell(order))
	poll.Until(t, time.Minute, "the guard stops all", func() bool { return paused.frozen() && !killedLives() && foldersArePaused(folders)() })
	if must(t, f.Resume(string(paused), order.Until)); !paused.frozen() || !pausedLives() || !killed.has("pids.max", "0") {
		t.Fatal("a pod may run, or is lost, although the lease has ended")
	}
	order.Until = f.Uptime() + time.Hour
	must(t, f.Tell(order))
	poll.Until(t, time.Minute, "a new lease resumes the pod", func() bool { return f.Resume(string(paused), order.Until) == nil && !paused.frozen() })

	if left, err := f.Kill("/gone"); left != 0 || errors.Join(err, f.Pause("/gone"), f.Dismiss(), f.Dismiss()) != nil {
		t.Errorf("a group that is gone has %d processes: %v", left, err)
	}
	if _, err := f.Order(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after the dismissal: %v", err)
	}
}
