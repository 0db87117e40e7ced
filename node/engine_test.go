package node

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/runtime"
)

// asked counts what an engine is asked, and may keep it from answering.
type asked struct {
	runtime.Runtime

	mu             sync.Mutex
	lists, looks   int   // of all sandboxes, at one
	pings, unheard int   // unheard: so many pings from now on are not answered
	broken         error // what a list of all fails with
}

func (e *asked) Ping(ctx context.Context) error {
	e.mu.Lock()
	e.pings++
	hangs := e.unheard > 0
	if e.unheard > 0 {
		e.unheard--
	}
	e.mu.Unlock()
	if hangs {
		<-ctx.Done()
		return ctx.Err()
	}
	return e.Runtime.Ping(ctx)
}

func (e *asked) List(ctx context.Context, labels map[string]string) ([]runtime.Sandbox, error) {
	e.mu.Lock()
	if labels == nil {
		e.lists++
	}
	broken := e.broken
	e.mu.Unlock()
	if labels == nil && broken != nil {
		return nil, broken
	}
	return e.Runtime.List(ctx, labels)
}

func (e *asked) Inspect(ctx context.Context, id string) (runtime.Sandbox, error) {
	e.mu.Lock()
	e.looks++
	e.mu.Unlock()
	return e.Runtime.Inspect(ctx, id)
}

func (e *asked) set(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f()
}

// behind restarts the daemon behind one that counts.
func (w *world) behind() *asked {
	w.stop()
	e := &asked{}
	w.wrap = func(rt runtime.Runtime) runtime.Runtime { e.Runtime = rt; return e }
	w.start()
	return e
}

// One question that was not answered in time says nothing of the engine; when none is for a while, the Node says
// so, until one is.
func TestNodeIsReadyAgainAfterOneDeadline(t *testing.T) {
	inWorld(t, func(w *world) {
		e := w.behind()
		w.agent.node.engineDown(context.DeadlineExceeded)
		w.settle()
		if c := w.nodeReady(); c.Status != v1.ConditionTrue {
			t.Errorf("node after one late answer: %+v", c)
		}
		w.agent.node.mu.Lock()
		w.agent.node.answered = time.Now().Add(-busyFor)
		w.agent.node.mu.Unlock()
		w.agent.node.engineDown(context.DeadlineExceeded)
		w.settle()
		if c := w.nodeReady(); c.Status != v1.ConditionFalse {
			t.Errorf("node without an answer for so long: %+v", c)
		}
		w.sleep(pingEvery)
		if c := w.nodeReady(); c.Status != v1.ConditionTrue || e.pings == 0 {
			t.Errorf("node: %+v", c)
		}
	})
}

// An engine that answers, but cannot list what it runs, is no engine until it can: its pings make
// the Node ready no more than its lists make it not.
func TestNodeDoesNotFlap(t *testing.T) {
	inWorld(t, func(w *world) {
		e := w.behind()
		e.set(func() { e.broken = errors.New("layer not known") })
		w.sleep(2 * time.Minute)
		for range 300 {
			if c := w.nodeReady(); c.Status != v1.ConditionFalse {
				t.Fatalf("node: %+v", c)
			}
			w.sleep(time.Second)
		}
		e.set(func() { e.broken = nil })
		w.sleep(2 * time.Minute)
		if c := w.nodeReady(); c.Status != v1.ConditionTrue {
			t.Errorf("node: %+v", c)
		}
	})
}

// While one sandbox hangs the engine is not asked about all others every minute, nor for a
// list that cannot come: whether the sandbox is a pod's or nobody's.
func TestHangingSandboxCostsLittle(t *testing.T) {
	for _, tt := range []struct{ name, hangs string }{{"of a pod", "a"}, {"of none", "old"}} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				e := w.behind()
				for _, name := range []string{"a", "b", "c"} {
					w.create(strings.Replace(plainPod, "name: a", "name: "+name, 1))
				}
				w.sleep(5 * time.Second)
				resume := func() {}
				if tt.hangs == "a" {
					for _, s := range w.sandboxes() {
						if strings.HasPrefix(s.Name, "a_") {
							resume = w.machine.Stall(s.ID)
						}
					}
				} else { // of another program, which nobody looks at
					s, err := w.machine.Runtime("test").RunSandbox(context.Background(), runtime.SandboxSpec{Name: tt.hangs})
					if err != nil {
						t.Fatal(err)
					}
					resume = w.machine.Stall(s.ID)
				}
				w.sleep(10 * time.Minute)
				e.set(func() { e.lists, e.looks = 0, 0 })
				w.sleep(time.Hour)
				e.set(func() {
					if e.lists > 13 || e.looks > 45 { // every 5 min; a question that hangs takes 2 min more
						t.Errorf("in an hour there were %d lists and %d looks", e.lists, e.looks)
					}
				})
				resume()
				w.sleep(askAgain + time.Minute)
				w.agent.mu.Lock()
				defer w.agent.mu.Unlock()
				if w.agent.list.apart {
					t.Error("they are not listed again")
				}
			})
		})
	}
}

func TestABusyEngineIsSoonListedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		e := w.behind()
		e.set(func() { e.broken = context.DeadlineExceeded })
		if w.sleep(3 * time.Minute); len(w.agent.Hanging()) != 1 {
			t.Errorf("while it is busy, hanging: %v", w.agent.Hanging())
		}
		e.set(func() { e.broken = nil })
		if w.sleep(time.Minute); len(w.agent.Hanging()) != 0 {
			t.Errorf("a minute later, hanging: %v", w.agent.Hanging())
		}
	})
}

// Without a list of what runs, volumes stay on the peer only if a pod that is gone may still have one.
func TestClaimUsersWhileTheFirstListHangs(t *testing.T) {
	for name, gone := range map[string]bool{"a pod that is still wanted": false, "a pod that is gone": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.create(plainPod)
				w.sleep(5 * time.Second)
				w.stop()
				if gone {
					if err := w.client.CoreV1().Pods("default").Delete(t.Context(), "a", metav1.DeleteOptions{}); err != nil {
						t.Fatal(err)
					}
				}
				resume := w.machine.Stall(w.sandboxes()[0].ID)
				w.start()
				known := func() bool { return w.agent.ClaimUsers(func(*v1.Pod, []string, bool) {}) }
				if w.sleep(listTime + 5*time.Second); known() == gone {
					t.Errorf("the users of claims are known: %t", gone)
				}
				if len(w.agent.Hanging()) != 1 {
					t.Errorf("hanging: %v", w.agent.Hanging())
				}
				resume()
				if w.sleep(time.Minute); !known() || len(w.agent.Hanging()) != 0 {
					t.Errorf("a minute after a slow list: known %t, hanging %v", known(), w.agent.Hanging())
				}
			})
		})
	}
}

// lateStorage is looked at in vain as long as the engine does not answer.
type lateStorage struct {
	w     *world
	e     *asked
	tries int
}

func (s *lateStorage) Mend(context.Context) ([]runtime.Damage, error) {
	if s.tries++; s.tries == 1 {
		s.e.set(func() { s.e.unheard = 1 }) // it answers the next ping but one
		return nil, context.DeadlineExceeded
	}
	s.w.note("mended")
	return nil, nil
}

func (s *lateStorage) Verify(context.Context) ([]runtime.Damage, error) { return nil, nil }

// No pod starts before the storage was looked at, also when the engine answers just after
// it did not.
func TestNoPodStartsBeforeTheMend(t *testing.T) {
	inWorld(t, func(w *world) {
		w.stop()
		e := &asked{}
		w.wrap = func(rt runtime.Runtime) runtime.Runtime { e.Runtime = rt; return e }
		w.storage = &lateStorage{w: w, e: e}
		w.start()
		w.create(plainPod)
		w.sleep(3 * time.Minute)
		if have := w.notes(); have != "mended\nstart web" {
			t.Errorf("in order: %s", have)
		}
	})
}
