package dra

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	v1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	api "k8s.io/kubelet/pkg/apis/dra/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/node/deviceplugin"
)

const gpu = "gpu.example.com"

// machine has a manager, and is its driver, which gives a device to one claim at a time.
type machine struct {
	*Manager
	t      *testing.T
	dir    string
	client *fake.Clientset
	stop   func()

	lock     sync.Mutex
	here     map[types.UID]bool
	prepared map[string][]device // by claim
	fails    error
	hangs    bool
	wiped    []string
}

func newMachine(t *testing.T) *machine {
	m := &machine{t: t, dir: t.TempDir(), client: fake.NewSimpleClientset(), here: map[types.UID]bool{}, prepared: map[string][]device{}}
	m.client.PrependReactor("delete-collection", "resourceslices", func(a clienttesting.Action) (bool, runtime.Object, error) {
		m.with(func() {
			m.wiped = append(m.wiped, a.(clienttesting.DeleteCollectionAction).GetListRestrictions().Fields.String())
		})
		return true, nil, nil
	})
	m.restart()
	t.Cleanup(func() { m.stop() })
	return m
}

func (m *machine) with(f func()) {
	m.lock.Lock()
	defer m.lock.Unlock()
	f()
}

// restart is a new daemon, with which no driver has registered.
func (m *machine) restart() {
	if m.stop != nil {
		m.stop()
	}
	m.Manager = NewManager(Config{
		Node: "h1", Dir: deviceplugin.Dir(m.dir), API: m.client.ResourceV1(), Changed: func() {}, Log: slog.New(slog.DiscardHandler),
	})
	m.Load(func(uid types.UID) bool { return m.here[uid] })
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	m.stop = func() { cancel(); running.Wait() }
}

func (m *machine) plug(up bool) {
	if up {
		m.must(m.admit(gpu, nil))
	}
	m.connect(gpu, m, up)
	synctest.Wait()
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) NodePrepareResources(ctx context.Context, r *api.NodePrepareResourcesRequest, _ ...grpc.CallOption) (
	*api.NodePrepareResourcesResponse, error) {
	if m.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	object, err := m.client.ResourceV1().ResourceClaims("ns").Get(ctx, r.Claims[0].Name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	c, answer := newClaim(object), &api.NodePrepareResourceResponse{}
	for name, devices := range m.prepared {
		overlaps := slices.ContainsFunc(devices, func(d device) bool { return slices.Contains(c.Devices, d) })
		if name == c.Name && !slices.Equal(devices, c.Devices) || name != c.Name && overlaps {
			m.t.Errorf("%s is prepared with %v, while %s has %v", c.Name, c.Devices, name, devices)
		}
	}
	m.prepared[c.Name] = c.Devices // also if the answer is lost
	for _, d := range object.Status.Allocation.Devices.Results {
		answer.Devices = append(answer.Devices, &api.Device{RequestNames: []string{d.Request}, CdiDeviceIds: []string{"a.com/gpu=" + d.Device}})
	}
	return &api.NodePrepareResourcesResponse{Claims: map[string]*api.NodePrepareResourceResponse{string(c.UID): answer}}, m.fails
}

func (m *machine) NodeUnprepareResources(_ context.Context, r *api.NodeUnprepareResourcesRequest, _ ...grpc.CallOption) (
	*api.NodeUnprepareResourcesResponse, error) {
	m.lock.Lock()
	defer m.lock.Unlock()
	answer := &api.NodeUnprepareResourceResponse{}
	if m.fails != nil {
		answer.Error = m.fails.Error()
	} else {
		delete(m.prepared, r.Claims[0].Name)
	}
	return &api.NodeUnprepareResourcesResponse{Claims: map[string]*api.NodeUnprepareResourceResponse{r.Claims[0].Uid: answer}}, nil
}

// allocate gives a claim devices, each for a request of its name, and reserves it for pods.
func (m *machine) allocate(name string, devices []string, pods ...string) {
	c := &resourcev1.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name, UID: types.UID("uid-" + name)}}
	c.Status.Allocation = &resourcev1.AllocationResult{}
	for _, d := range devices {
		c.Status.Allocation.Devices.Results = append(c.Status.Allocation.Devices.Results,
			resourcev1.DeviceRequestAllocationResult{Request: d + "/first", Driver: gpu, Pool: "h1", Device: d})
	}
	for _, pod := range pods {
		c.Status.ReservedFor = append(c.Status.ReservedFor, resourcev1.ResourceClaimConsumerReference{Resource: "pods", UID: types.UID(pod)})
	}
	claims := m.client.ResourceV1().ResourceClaims("ns")
	if _, err := claims.Update(m.t.Context(), c, metav1.UpdateOptions{}); err != nil {
		_, err = claims.Create(m.t.Context(), c, metav1.CreateOptions{})
		m.must(err)
	}
}

// start tells the CDI names of a pod's container, or why it waits.
func (m *machine) start(name, claim, container, sandbox string) string {
	pod := &v1.Pod{}
	m.must(yaml.UnmarshalStrict(fmt.Appendf(nil, `{metadata: {namespace: ns, uid: %s}, spec: {
  resourceClaims: [{name: c, resourceClaimName: %s}], containers: [{name: none},
    {name: all, resources: {claims: [{name: c}]}}, {name: b, resources: {claims: [{name: c, request: b}]}}]}}`, name, claim), pod))
	m.here[pod.UID] = true
	cdi, err := m.Prepare(m.t.Context(), pod, container, sandbox)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(cdi)
}

func (m *machine) end(pod string) {
	delete(m.here, types.UID(pod))
	m.Release(types.UID(pod))
	synctest.Wait()
}

func (m *machine) has(got any, want string) {
	m.t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		m.t.Errorf("got %v, want %s", got, want)
	}
}

func TestClaimIsPreparedForEachSandboxUntilItsLastPodEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.allocate("x", []string{"a", "b"}, "p", "q")
		m.has(m.start("p", "x", "all", "1"), "gpu.example.com is not running")
		if files, err := os.ReadDir(m.dir); len(files) > 0 || err != nil {
			t.Errorf("without drivers, there is %v, %v", files, err)
		}
		m.plug(true)
		m.has(m.start("p", "x", "none", "1"), "[]")
		m.has(m.prepared, "x:")
		m.has(m.start("q", "x", "b", "1"), "[a.com/gpu=b]")
		m.has(m.start("stranger", "x", "all", "1"), "not allocated to the pod")
		m.has(m.start("stranger", "unknown", "all", "1"), "not found")

		m.restart()
		m.has(m.start("p", "x", "all", "1"), "[a.com/gpu=a a.com/gpu=b]")
		m.has(m.start("p", "x", "all", "2"), "is not running")
		m.Doubt("q")
		m.has(m.start("q", "x", "all", "1"), "is not running")
		m.plug(true)
		m.end("p")
		m.has(m.prepared, "x:")
		m.end("q")
		m.has(m.prepared, "map[]")
		m.has(m.Faults(), "[]")
	})
}

func TestFailuresOfADriver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.plug(true)
		m.allocate("x", []string{"a"}, "p")
		m.hangs = true
		m.has(m.start("p", "x", "all", "1"), "failed to prepare the ResourceClaim ns/x: no answer within 45s")
		m.has(m.Faults(), "no answer")
		m.hangs = false
		m.has(m.start("p", "x", "all", "1"), "[a.com/gpu=a]")
		m.has(m.Faults(), "[]")

		m.allocate("z", []string{"a"}, "q")
		m.has(m.start("q", "z", "all", "1"), "ns/x is in its way: its pods are still there")
		m.with(func() { m.fails = errors.New("it is busy") })
		m.end("p")
		m.has(m.start("q", "z", "all", "1"), "in its way: the DRA driver gpu.example.com failed to unprepare the ResourceClaim ns/x: it is busy")
		m.has(m.Faults(), "it is busy")
		m.with(func() { m.fails = nil })
		m.has(m.start("q", "z", "all", "1"), "[a.com/gpu=a]")
	})
}

func TestSlicesGoWithTheirDriver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		after := func(d time.Duration, wiped int, fault string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			m.has(len(m.wiped), fmt.Sprint(wiped))
			m.has(m.Faults(), fault)
		}
		m.plug(true)
		m.plug(false)
		after(wipeAfter/2, 0, "is not running")
		m.plug(true)
		m.allocate("x", []string{"a"}, "p")
		m.start("p", "x", "all", "1")
		after(time.Hour, 0, "[]")
		m.restart()
		after(time.Hour, 1, "is not running")
		m.has(m.wiped, "spec.driver=gpu.example.com,spec.nodeName=h1")
		m.end("p")
		after(0, 1, "[]")
		m.restart()
		after(time.Hour, 1, "[]")
		m.plug(true)
		m.has(m.prepared, "map[]")
	})
}

func TestNothingIsPreparedWithoutTheCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.must(os.WriteFile(m.file(), []byte("{"), 0o600))
		m.restart()
		m.allocate("x", []string{"a"}, "p")
		m.has(m.start("p", "x", "all", "1"), "cannot be read")
		m.has(m.admit(gpu, nil), "cannot be read")
		m.has(m.Faults(), m.file())
	})
}

// TestWalk has claims taken from pods that still run, as from those of a lost node, while the daemon and the driver come
// and go. The driver checks that no device is prepared twice; here: a pod that runs has its device, and none is leaked.
func TestWalk(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			m, r, up := newMachine(t), rand.New(rand.NewPCG(seed, 0)), false
			type use struct {
				claim, device string
				runs          bool
			}
			pods, current := map[string]*use{}, map[string]string{}
			for step := range 100 {
				names := slices.Sorted(maps.Keys(pods))
				switch n := r.IntN(10); {
				case n < 2 || len(names) == 0:
					name, u := fmt.Sprint("p", step), &use{claim: fmt.Sprint("c", r.IntN(3)), device: fmt.Sprint("d", r.IntN(3))}
					pods[name], current[u.claim] = u, name
					m.allocate(u.claim, []string{u.device}, name)
				case n < 5:
					if name := names[r.IntN(len(names))]; current[pods[name].claim] == name || pods[name].runs {
						got := m.start(name, pods[name].claim, "all", "1")
						if want := "[a.com/gpu=" + pods[name].device + "]"; got == want {
							pods[name].runs = true
						} else if pods[name].runs || got[0] == '[' {
							t.Fatalf("seed %d, step %d: %s got %s, want %s", seed, step, name, got, want)
						}
					}
				case n < 7:
					name := names[r.IntN(len(names))]
					delete(pods, name)
					m.end(name)
				case n == 7:
					m.restart()
					up = false
				case n == 8:
					m.with(func() { m.fails = []error{nil, nil, errors.New("it is busy")}[r.IntN(3)] })
				}
				if !up && r.IntN(2) == 0 {
					up = true
					m.plug(true)
				}
				synctest.Wait()
				for name, u := range pods {
					if has := m.prepared[u.claim]; u.runs && (len(has) != 1 || has[0].Name != u.device) {
						t.Fatalf("seed %d, step %d: %s runs with %s, and %v is prepared", seed, step, name, u.device, has)
					}
				}
			}
			m.with(func() { m.fails = nil })
			clear(m.here)
			m.restart()
			m.plug(true)
			m.has(m.prepared, "map[]")
		})
	}
}
