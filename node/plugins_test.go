package node

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/node/deviceplugin/plugintest"
	"github.com/rundigitalplatform/rookery/runtime"
)

const stickPod = `{metadata: {name: %[1]s, ownerReferences: [{kind: ReplicaSet, controller: %v}]},
  spec: {containers: [{name: %[1]s, image: 'localhost/hello:1', args: [$(IDS)],
    resources: {requests: {a.com/stick: 1}, limits: {a.com/stick: 1}}}]}}`

func (w *world) plug(ids ...string) *plugintest.Plugin {
	p := plugintest.New()
	follow, err := w.agent.plugins.Register(w.t.Context(), "a.com/stick", []string{"v1beta1"}, p)
	if err != nil {
		w.t.Fatal(err)
	}
	w.agent.plugins.server.Go(follow)
	p.List(ids...)
	w.sleep(time.Second)
	return p
}

// wantSticks compares the Node's allocatable and capacity, and the devices of the containers that run.
func (w *world) wantSticks(want string) {
	w.t.Helper()
	given := map[string][]string{}
	for _, s := range w.sandboxes() {
		for _, c := range s.Containers {
			if spec, err := w.machine.Spec(c.ID); err == nil && c.State == runtime.Running {
				given[c.Labels["io.kubernetes.container.name"]] = spec.Args
			}
		}
	}
	node, err := w.agent.node.object()
	if err != nil {
		w.t.Fatal(err)
	}
	s := node.Status
	if got := fmt.Sprint(s.Allocatable.Name("a.com/stick", ""), "/", s.Capacity.Name("a.com/stick", ""), given); got != want {
		w.t.Errorf("got %s, want %s", got, want)
	}
}

func (w *world) wantDeviceFault(want string) {
	w.t.Helper()
	var got string
	w.agent.DeviceFaults(func(_, what, _ string) { got += what + "\n" })
	if !strings.Contains(got, want) || want == "" && got != "" {
		w.t.Errorf("the faults are %q, want %q", got, want)
	}
}

// offerStick adds a node that has one, and makes evictions fail as without a quorum.
func (w *world) offerStick() {
	w.client.PrependReactor("create", "pods", func(a clienttesting.Action) (bool, kruntime.Object, error) {
		w.note(a.GetSubresource())
		return true, nil, apierrors.NewServiceUnavailable("no quorum")
	})
	node := &v1.Node{}
	err := yaml.Unmarshal([]byte(`{metadata: {name: p2},
  status: {allocatable: {pods: 9, a.com/stick: 1}, conditions: [{type: Ready, status: "True"}]}}`), node)
	if err == nil {
		_, err = w.client.CoreV1().Nodes().Create(w.t.Context(), node, metav1.CreateOptions{})
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func TestPluginsDevicesSurviveRestarts(t *testing.T) {
	inWorld(t, func(w *world) {
		if files, err := os.ReadDir(w.plugins); len(files) > 0 || err != nil {
			t.Errorf("without plugins, there is %v, %v", files, err)
		}
		w.plug("1", "2", "!3")
		w.create(fmt.Sprintf(stickPod, "a", true))
		w.stop()
		w.start()
		w.create(fmt.Sprintf(stickPod, "b", true))
		w.kill("a", 1)
		w.sleep(time.Minute)
		w.wantSticks("0/0 map[a:[2]]")
		w.wantDeviceFault("is not running")
		w.plug("1", "2", "!3")
		w.wantSticks("2/3 map[a:[2] b:[1]]")

		w.reboot()
		w.sleep(10 * time.Minute)
		w.wantSticks("0/0 map[]")
		w.wantEvents("a", "Warning WaitingForDevice Container a waits: "+
			"the device plugin for a.com/stick is not running, or has not registered")
		w.plug("1", "2", "3")
		w.wantSticks("3/3 map[a:[2] b:[1]]")
		w.create(fmt.Sprintf(stickPod, "c", true))
		w.create(fmt.Sprintf(stickPod, "d", true))
		w.delete("a", 0)
		w.sleep(2 * retryConfig)
		w.wantSticks("3/3 map[b:[1] c:[3] d:[2]]")
		w.wantDeviceFault("")
	})
}

func TestPodWithoutItsDeviceIsEvictedOnlyForAnother(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.plug("1", "2")
		w.create(fmt.Sprintf(stickPod, "a", true))
		w.create(fmt.Sprintf(stickPod, "bare", false))
		p.List()
		w.sleep(time.Minute)
		w.wantDeviceFault(`default/a has lost its device "2" of a.com/stick, and is not replaced: no machine`)
		w.offerStick()
		w.sleep(time.Minute)
		w.wantDeviceFault("not replaced: no quorum")
		w.wantDeviceFault("not replaced: no controller")
		w.wantSticks("0/0 map[a:[2] bare:[1]]")
		p.List("1", "2")
		w.settle()
		w.wantDeviceFault("")

		p.Crash() // that is no loss
		w.clear()
		w.sleep(10 * time.Minute)
		w.reboot()
		w.sleep(waitPatience - checkNode)
		if strings.Contains(w.notes(), "eviction") {
			t.Error("it did not wait for the plugin")
		}
		w.sleep(time.Minute)
		w.wantDeviceFault("default/a waits for a device, and is not replaced: no quorum")
	})
}

func TestConfiguredDeviceIsLost(t *testing.T) {
	device, err := os.MkdirTemp("/dev/shm", "stick")
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(device)
	inWorld(t, func(w *world) {
		w.stop()
		w.config.Devices = map[v1.ResourceName][]string{"a.com/stick": {device}}
		w.start()
		w.create(fmt.Sprintf(stickPod, "a", true))
		w.offerStick()
		if err := os.Remove(device); err != nil {
			w.t.Fatal(err)
		}
		w.sleep(time.Minute)
		w.wantDeviceFault("has lost its device " + device + ", and is not replaced: no quorum")
	})
}
