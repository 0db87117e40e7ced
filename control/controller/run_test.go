package controller

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/controller/volume/common"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func testFactory(t *testing.T) (informers.SharedInformerFactory, func(), *fake.Clientset) {
	t.Helper()
	client := fake.NewClientset()
	f := informers.NewSharedInformerFactory(client, 0)
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() { cancel(); f.Shutdown() })
	return f, func() { f.Start(ctx.Done()) }, client
}

// Reading the map of indexes meanwhile would end the process, and adding one twice would fail a controller.
func TestTermsAddIndexesAtOnce(t *testing.T) {
	f, start, _ := testFactory(t)
	var controllers sync.WaitGroup
	for range 4 {
		pods := allPodsOf(NewTerm(f, start))
		controllers.Go(func() {
			for i := range 500 {
				err := common.AddIndexerIfNotPresent(pods.GetIndexer(), strconv.Itoa(i), cache.MetaNamespaceIndexFunc)
				if err := errors.Join(err, indexPodsByNode(pods)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	controllers.Wait()
	if _, err := podsOn(allPodsOf(f).GetIndexer(), "h1"); err != nil {
		t.Error(err)
	}
}

// The controller of ResourceClaims finds those that it has just made in this way.
func TestAMutationCacheFindsATermsIndex(t *testing.T) {
	f, start, _ := testFactory(t)
	pods := allPodsOf(NewTerm(f, start)).GetIndexer()
	if err := pods.AddIndexers(cache.Indexers{"x": cache.MetaNamespaceIndexFunc}); err != nil {
		t.Fatal(err)
	}
	mutations := cache.NewIntegerResourceVersionMutationCache(klog.Background(), pods, pods, time.Hour, true)
	mutations.Mutation(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "new", ResourceVersion: "1"}})
	if found, err := mutations.ByIndex("x", "a"); len(found) != 1 {
		t.Errorf("found %v: %v", found, err)
	}
}

func TestTermTakesItsHandlersWithIt(t *testing.T) {
	f, start, client := testFactory(t)
	var first, second atomic.Int32
	count := func(n *atomic.Int32) cache.ResourceEventHandler {
		return cache.ResourceEventHandlerFuncs{AddFunc: func(any) { n.Add(1) }}
	}
	create := func(name string) {
		_, err := client.CoreV1().Pods("default").Create(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
	}
	for i, n := range []*atomic.Int32{&first, &second} {
		term := NewTerm(f, start)
		pods := term.Core().V1().Pods().Informer()
		// The same index in each term, as the stock controllers add it.
		if err := pods.AddIndexers(cache.Indexers{"x": func(any) ([]string, error) { return nil, nil }}); err != nil {
			t.Fatalf("term %d: %v", i, err)
		}
		if _, err := pods.AddEventHandler(count(n)); err != nil {
			t.Fatal(err)
		}
		generic, err := term.ForResource(corev1.SchemeGroupVersion.WithResource("pods"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := generic.Informer().AddEventHandlerWithResyncPeriod(count(n), 0); err != nil {
			t.Fatal(err)
		}
		if i == 1 {
			// The informer runs and has a pod by now, which the handlers may not hear of yet.
			if handle, err := pods.AddEventHandler(cache.ResourceEventHandlerFuncs{}); err != nil || handle.HasSynced() || n.Load() != 0 {
				t.Errorf("before Start: %v, %d events", err, n.Load())
			}
		}
		term.Start(nil)
		if !cache.WaitForCacheSync(t.Context().Done(), pods.HasSynced) {
			t.Fatal("not synced")
		}
		create([]string{"one", "two"}[i])
		poll.Until(t, 10*time.Second, "the handler has its events", func() bool { return n.Load() == int32(2*(i+1)) })
		if err := term.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := pods.AddEventHandler(count(n)); err == nil {
			t.Error("a handler was added after the term")
		}
	}
	if first.Load() != 2 {
		t.Errorf("the first term's handlers heard %d events, want 2: they were not removed", first.Load())
	}
}

func TestAFailedControllerIsStartedAgain(t *testing.T) {
	t.Parallel()
	f, start, _ := testFactory(t)
	ctx, cancel := context.WithCancel(t.Context())
	var lives, steady atomic.Int32
	cfg := Config{
		ClientConfig: func(user string, _ ...string) *rest.Config {
			if user != "system:serviceaccount:kube-system:x-controller" {
				t.Errorf("user %q", user)
			}
			return &rest.Config{}
		},
		Informers: f, StartInformers: start, Logger: slog.New(slog.DiscardHandler),
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = runAll(ctx, cfg, []controller{
			{name: "broken", user: "x-controller", run: func(ctx context.Context, e *env) error {
				switch lives.Add(1) {
				case 1:
					panic("boom")
				case 2:
					return errors.New("failed")
				}
				<-ctx.Done()
				return nil
			}},
			{name: "steady", user: "x-controller", run: func(ctx context.Context, e *env) error { steady.Add(1); <-ctx.Done(); return nil }},
		})
	}()
	poll.Until(t, 10*time.Second, "it is started a third time", func() bool { return lives.Load() == 3 })
	cancel()
	<-done
	if steady.Load() != 1 {
		t.Errorf("the other controller had %d lives, want 1", steady.Load())
	}
}

func TestAPISlices(t *testing.T) {
	at := func(list ...string) (all []netip.AddrPort) {
		for _, s := range list {
			all = append(all, netip.MustParseAddrPort(s))
		}
		return all
	}
	got := apiSlices(map[string]Member{
		"b": {Liveness: Alive, Addresses: at("192.0.2.2:6443", "[2001:db8::2]:6443")},
		"a": {Liveness: Alive, Addresses: at("192.0.2.1:6443")},
		"w": {Liveness: Alive, Addresses: at("192.0.2.9:6443"), Witness: true},
		"c": {Liveness: Dead, Addresses: at("192.0.2.3:6443")},
		"d": {Liveness: Alive},
		"e": {Liveness: Alive, Addresses: at("[2001:db8::5]:6443")},
	})
	if len(got) != 2 || len(got[0].Endpoints) != 2 || got[0].Endpoints[0].Addresses[0] != "192.0.2.1" || *got[0].Endpoints[0].NodeName != "a" ||
		*got[0].Endpoints[1].NodeName != "b" || *got[0].Ports[0].Port != 6443 || got[0].Name != "kubernetes" ||
		got[1].Name != "kubernetes-ipv6" || got[1].AddressType != discoveryv1.AddressTypeIPv6 || len(got[1].Endpoints) != 2 {
		t.Errorf("got %v", got)
	}
	six := apiSlices(map[string]Member{"a": {Liveness: Alive, Addresses: at("[2001:db8::1]:6443", "192.0.2.1:6443")}})
	if len(six) != 2 || six[0].Name != "kubernetes-ipv6" || six[1].Endpoints[0].Addresses[0] != "192.0.2.1" {
		t.Errorf("IPv6 first: %v", six)
	}
	if got := apiSlices(map[string]Member{"a": {Liveness: Dead, Addresses: at("192.0.2.1:6443")}}); len(got) != 0 {
		t.Errorf("nobody alive: %v", got)
	}
}
