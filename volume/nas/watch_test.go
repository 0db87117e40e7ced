package nas

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestAHungShareIsNamedAndCostsOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mounter
		var hanging atomic.Int32
		back := make(chan struct{})
		m.watch.probe = func(dir string) error {
			if strings.HasSuffix(dir, "/hung") {
				hanging.Add(1)
				<-back
			} else if strings.HasSuffix(dir, "/stale") {
				return unix.ESTALE
			}
			return nil
		}
		for _, dir := range []string{"/a/hung", "/b/hung", "/a/fine", "/c/stale"} {
			m.watch.add(dir, use{share: Share{Server: "nas", Path: dir[2:]}, user: dir[1:2], key: dir[2:]})
		}
		after := func(rounds int) string {
			for range rounds {
				m.Faults()
				time.Sleep(hungAfter)
			}
			defer synctest.Wait()
			return fmt.Sprint(m.Faults())
		}
		got := after(20)
		if !strings.Contains(got, "nas:/hung does not answer; it is mounted by pod a, b") || strings.Contains(got, "fine") ||
			!strings.Contains(got, "nas:/stale has vanished") || hanging.Load() != 1 {
			t.Errorf("%d calls hang: %s", hanging.Load(), got)
		}
		if err := m.watch.probes.do(t.Context(), "/hung", hungAfter, nil); !errors.Is(err, errHung) {
			t.Errorf("a call behind the one that hangs: %v", err)
		}
		close(back)
		m.Forget("/c")
		if got := after(1); got != "[]" {
			t.Errorf("when it is back: %s", got)
		}
	})
}
