package fanout

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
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
func (m *mirror) OnDelete(obj any)      { m.change(obj, valueOf(obj), "") }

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
}

func newWorld(t *testing.T, wrapped bool) *world {
	w := &world{T: t, api: fake.NewSimpleClientset(), values: map[string]string{}}
	if w.factory = informers.NewSharedInformerFactory(w.api, 0); wrapped {
		w.factory = &Factory{SharedInformerFactory: w.factory}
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
		before := runtime.NumGoroutine()
		for range 100 {
			w.informer = w.factory.InformerFor(&corev1.ConfigMap{}, nil)
			w.current(w.add(false))
			generic, err := w.factory.ForResource(corev1.SchemeGroupVersion.WithResource("configmaps"))
			w.must(err)
			w.informer = generic.Informer()
			w.current(w.add(false))
		}
		if more := runtime.NumGoroutine() - before; more > 10 {
			t.Errorf("%d more goroutines", more)
		}
	})
}
