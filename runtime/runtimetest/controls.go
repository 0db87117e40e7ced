package runtimetest

import (
	"syscall"
	"testing"

	"github.com/rundigitalplatform/rookery/runtime"
)

func testControls(t *testing.T, f *fixture) {
	rt := f.rt
	s := f.sandbox("pod")
	id := f.listening(f.start(s, f.spec("deaf", "ignore")))
	for _, paused := range []bool{true, true, false, false} {
		f.must("pause or thaw", rt.PauseContainer(f.ctx, id, paused))
		if c := f.container(s, id); c.State != runtime.Running || c.Paused != paused {
			t.Fatalf("with paused %t the container is %+v", paused, c)
		}
	}
	f.must("send SIGTERM", rt.SignalContainer(f.ctx, id, syscall.SIGTERM))
	if c := f.container(s, id); c.State != runtime.Running {
		t.Fatalf("a container that ignores SIGTERM is %+v", c)
	}
	f.must("send SIGKILL", rt.SignalContainer(f.ctx, id, syscall.SIGKILL))
	if c := f.until(s, id, runtime.Exited); c.ExitCode != 137 {
		t.Errorf("the killed container is %+v", c)
	}
	if rt.SignalContainer(f.ctx, id, syscall.SIGHUP) == nil || rt.PauseContainer(f.ctx, id, true) == nil {
		t.Error("a container that has ended takes a signal or a pause")
	}
	frozen := f.listening(f.start(s, f.spec("frozen", "ignore")))
	f.must("pause", rt.PauseContainer(f.ctx, frozen, true))
	f.must("remove a sandbox with a paused container", rt.RemoveSandbox(f.ctx, s.ID))
}
