package direct

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	goruntime "runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
)

// mirror rebuilds the objects from their events, and fails at one that does not follow from those before.
type mirror struct {
	t      *testing.T
	open   chan struct{}
	handle registration

	mu     sync.Mutex
	values map[string]string
}

func valueOf(obj any) string { return obj.(*corev1.ConfigMap).Data["value"] }

func (m *mirror) OnAdd(obj any, _ bool) { m.change(obj, "", valueOf(obj)) }
func (m *mirror) OnUpdate(old, obj any) { m.change(obj, valueOf(old), valueOf(obj)) }

func (m *mirror) OnDelete(obj any) {
	if missed, ok := obj.(cache.DeletedFinalStateUnknown); ok {
		obj = missed.Obj
	}
	m.change(obj, valueOf(obj), "")
}

func (m *mirror) change(obj any, from, to string) {
	<-m.open
	m.mu.Lock()
	defer m.mu.Unlock()
	name := obj.(*corev1.ConfigMap).Name
	if m.values[name] != from {
		m.t.Errorf("%s goes from %q to %q, and was %q", name, from, to, m.values[name])
	}
	if m.values[name] = to; to == "" {
		delete(m.values, name)
	}
}

type world struct {
	*testing.T
	api      *fake.Clientset
	factory  informers.SharedInformerFactory
	informer cache.SharedIndexInformer
	values   map[string]string
	watch    watch.Interface // the newest
}

func (w *world) Example(schema.GroupVersionResource) (runtime.Object, bool) {
	return &corev1.ConfigMap{}, true
}
func (w *world) Feed(runtime.Object) (Feed, error)                  { return w, nil }
func (w *world) Convert(obj runtime.Object) (runtime.Object, error) { return obj, nil }
func (w *world) IsWatchListSemanticsUnSupported() bool              { return true }

func (w *world) List(o metav1.ListOptions) (runtime.Object, error) {
	return w.api.CoreV1().ConfigMaps("").List(w.Context(), o)
}

func (w *world) Watch(o metav1.ListOptions) (watch.Interface, error) {
	return w.api.CoreV1().ConfigMaps("").Watch(w.Context(), o)
}

// miss makes changes while the watch has fallen out of the history.
func (w *world) miss(change func()) {
	synctest.Wait()
	w.watch.(*watch.RaceFreeFakeWatcher).Error(&apierrors.NewResourceExpired("too old").ErrStatus)
	synctest.Wait()
	change()
	time.Sleep(2 * time.Minute) // the reflector's backoff
}

func newWorld(t *testing.T, wrapped bool) *world {
	w := &world{T: t, api: fake.NewSimpleClientset(), values: map[string]string{}}
	w.api.PrependWatchReactor("*", func(a clienttesting.Action) (_ bool, _ watch.Interface, err error) {
		w.watch, err = w.api.Tracker().Watch(a.GetResource(), "")
		return true, w.watch, err
	})
	if w.factory = informers.NewSharedInformerFactory(w.api, 0); wrapped {
		w.factory = &Factory{SharedInformerFactory: w.factory, Source: w}
	}
	generic, err := w.factory.ForResource(corev1.SchemeGroupVersion.WithResource("configmaps"))
	w.must(err)
	w.informer = generic.Informer()
	w.set("first", "1")
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) start() {
	w.factory.Start(w.Context().Done())
	w.Cleanup(w.factory.Shutdown)
	synctest.Wait()
}

// set deletes with the value "".
func (w *world) set(name, value string) {
	api := w.api.CoreV1().ConfigMaps("ns")
	object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name, ResourceVersion: value}, Data: map[string]string{"value": value}}
	var err error
	switch old := w.values[name]; {
	case old == value:
	case value == "":
		err = api.Delete(w.Context(), name, metav1.DeleteOptions{})
	case old == "":
		_, err = api.Create(w.Context(), object, metav1.CreateOptions{})
	default:
		_, err = api.Update(w.Context(), object, metav1.UpdateOptions{})
	}
	w.must(err)
	if w.values[name] = value; value == "" {
		delete(w.values, name)
	}
}

func (w *world) add(blocked bool) *mirror {
	m := &mirror{t: w.T, open: make(chan struct{}), values: map[string]string{}}
	if !blocked {
		close(m.open)
	}
	var err error
	m.handle, err = w.informer.AddEventHandler(m)
	w.must(err)
	return m
}

func (w *world) current(all ...*mirror) {
	w.Helper()
	synctest.Wait()
	for _, m := range all {
		if !m.handle.HasSynced() || !maps.Equal(m.values, w.values) {
			w.Fatalf("synced: %v, with %v, want %v", m.handle.HasSynced(), m.values, w.values)
		}
	}
}

// The same walks pass with client-go's own informer.
func TestHandlersComeAndGoWhileObjectsChange(t *testing.T) {
	for seed := range uint64(20) {
		for _, wrapped := range []bool{false, true} {
			t.Run(fmt.Sprint("seed ", seed, " wrapped ", wrapped), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { newWorld(t, wrapped).walk(rand.New(rand.NewPCG(seed, 0))) })
			})
		}
	}
}

func (w *world) walk(random *rand.Rand) {
	all, blocked := []*mirror{w.add(false)}, w.add(true)
	if synctest.Wait(); all[0].handle.HasSynced() {
		w.Fatal("synced before the start")
	}
	w.start()
	var removed []*mirror
	for step := range 300 {
		switch name, verb := fmt.Sprint("o", random.IntN(5)), random.IntN(10); {
		case step%50 == 0:
			w.current(all...)
		case step%37 == 0:
			w.miss(func() { w.set(name, ""); w.set(fmt.Sprint("o", random.IntN(5)), fmt.Sprint(step)) })
		case verb < 2:
			all = append(all, w.add(false))
		case verb == 2 && len(all) > 0:
			w.must(w.informer.RemoveEventHandler(all[0].handle))
			w.must(w.informer.RemoveEventHandler(all[0].handle))
			all, removed = all[1:], append(removed, all[0])
		case verb < 5:
			w.set(name, "")
		default:
			w.set(name, fmt.Sprint(step))
		}
	}
	w.set("last", "1")
	if w.current(all...); blocked.handle.HasSynced() {
		w.Error("synced before the handler is through the initial list")
	}
	close(blocked.open)
	w.current(blocked)
	for _, m := range removed {
		if m.values["last"] != "" {
			w.Error("a removed handler was told")
		}
	}
}

func TestIdleHandlersHaveNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		w.start()
		before := goruntime.NumGoroutine()
		for range 100 {
			w.informer = w.factory.InformerFor(&corev1.ConfigMap{}, nil)
			w.current(w.add(false))
			generic, err := w.factory.ForResource(corev1.SchemeGroupVersion.WithResource("configmaps"))
			w.must(err)
			w.informer = generic.Informer()
			w.current(w.add(false))
		}
		if more := goruntime.NumGoroutine() - before; more > 10 {
			t.Errorf("%d more goroutines", more)
		}
	})
}

func TestAStoppedInformerRefusesAHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, true)
		first := w.add(false)
		ctx, stop := context.WithCancel(t.Context())
		w.factory.StartWithContext(ctx)
		w.current(first)
		stop()
		w.factory.Shutdown()
		if _, err := w.informer.AddEventHandler(first); err == nil {
			t.Error("a handler was added that will hear of no change")
		}
		w.must(w.informer.RemoveEventHandler(first.handle))
	})
}

func TestATransformAndAnErrorHandlerAreTakenBeforeTheStart(t *testing.T) {
	for _, wrapped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w, lists, failures := newWorld(t, wrapped), 0, 0
			w.api.PrependReactor("list", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
				lists++
				return lists == 1, nil, apierrors.NewServiceUnavailable("not yet")
			})
			w.must(w.informer.SetWatchErrorHandler(func(*cache.Reflector, error) { failures++ }))
			w.must(w.informer.SetTransform(func(obj any) (any, error) {
				obj.(*corev1.ConfigMap).Data["value"] = "transformed"
				return obj, nil
			}))
			w.start()
			time.Sleep(time.Minute)
			w.values["first"] = "transformed"
			w.current(w.add(false))
			if late := w.informer.SetTransform(nil); failures != 1 || late == nil {
				t.Errorf("wrapped %t: %d failures, and after the start: %v", wrapped, failures, late)
			}
		})
	}
}
