package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/node/deviceplugin"
	"github.com/rundigitalplatform/rookery/node/devices"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/node/placement/inventory"
)

const (
	// lostPatience outlasts the reset of a USB device, and the time until the Node is without it.
	lostPatience = checkNode + 5*time.Second
	// waitPatience outlasts the start of a plugin after a reboot.
	waitPatience = 3 * time.Minute
)

// deviceWatch evicts a pod that lacks a device once its replacement could have one. Until then the pod stays: it may be
// of use without, and the device may return. On a peer without devices it never wakes.
type deviceWatch struct {
	a     *Agent
	loop  *follow.Loop
	since map[lack]time.Time // the loop's

	mu     sync.Mutex
	faults []deviceplugin.Fault
}

// lack is that a pod has lost a device, or else waits for one.
type lack struct {
	pod  types.UID
	lost string
}

func newDeviceWatch(a *Agent) *deviceWatch {
	d := &deviceWatch{a: a}
	d.loop = follow.NewLoop(follow.Config{
		Apply: d.sync, RetryMin: checkNode, RetryMax: checkNode,
		Failed: func(err error, _ time.Duration) { a.log.Warn("forget device plugins", "err", err) },
	})
	d.loop.Changed(0)
	return d
}

func (d *deviceWatch) lastFaults() []deviceplugin.Fault {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.faults
}

func (d *deviceWatch) sync(ctx context.Context, _ bool) error {
	var faults []deviceplugin.Fault
	var pods []*v1.Pod
	before := d.since
	d.since = map[lack]time.Time{}
	for w, snap := range d.a.snapshots() {
		pod := snap.pod
		l, lacks := lackOf(snap)
		if pods = append(pods, pod); !lacks {
			continue
		}
		if d.since[l] = before[l]; before[l].IsZero() {
			d.since[l] = time.Now()
			if l.lost != "" {
				d.a.events.Eventf(pod, v1.EventTypeWarning, "DeviceLost", "The device %s is unplugged or unhealthy", l.lost)
			}
		}
		if err := d.replace(ctx, pod, l); err != nil {
			faults = append(faults, l.fault(w.name, err))
		}
	}
	d.mu.Lock()
	d.faults = faults
	d.mu.Unlock()
	if len(d.a.cfg.Resources.Devices)+len(d.a.plugins.Counts())+len(d.since) > 0 {
		d.loop.Within(checkNode)
	}
	return d.a.plugins.Forget(func(name v1.ResourceName) bool {
		return slices.ContainsFunc(pods, func(pod *v1.Pod) bool {
			return pod.Status.Phase == v1.PodPending && !new(gives(pod, name)).IsZero()
		})
	})
}

// lackOf reports whether a pod is to run, and lacks a device.
func lackOf(snap *snapshot) (_ lack, lacks bool) {
	l := lack{snap.pod.UID, snap.a.plugins.Lost(snap.pod)}
	if l.lost == "" {
		l.lost = devices.Lost(snap.pod, snap.devices)
	}
	return l, !snap.ending.begun() && (l.lost != "" || snap.awaitsDevice)
}

func (l lack) fault(pod string, stays error) deviceplugin.Fault {
	what := "waits for a device"
	if l.lost != "" {
		what = "has lost its device " + l.lost
	}
	return deviceplugin.Fault{
		ID: "device/" + pod, What: fmt.Sprintf("pod %s %s, and is not replaced: %v", pod, what, stays),
		Do: "plug the device in, there or on another machine that can run the pod; " +
			"`rookery describe nodes` shows which have one, and for a ResourceClaim `rookery get resourceslices`",
	}
}

// replace evicts the pod when its time has come, or says why it stays. The API does that, so an island keeps its pods,
// and PodDisruptionBudgets hold.
func (d *deviceWatch) replace(ctx context.Context, pod *v1.Pod, l lack) error {
	patience := waitPatience
	if l.lost != "" {
		patience = lostPatience
	}
	if time.Since(d.since[l]) < patience {
		return nil
	}
	if metav1.GetControllerOf(pod) == nil {
		return errors.New("no controller would make it again")
	}
	ctx, cancel := context.WithTimeout(ctx, checkNode)
	defer cancel()
	devices, err := inventory.Read(ctx, d.a.plugins.api, []*v1.Pod{pod})
	if err != nil {
		return err
	}
	to := d.destination(pod, devices, l.lost != "")
	if to == "" {
		return errors.New("no machine that can run it has a free one")
	}
	err = d.a.requestEviction(ctx, pod)
	if err == nil {
		d.a.events.Eventf(pod, v1.EventTypeWarning, evicted, "The pod lacks a device, and %s has a free one", to)
	}
	return err
}

// destination is a node that could run the pod's replacement; "": none could. orHere: it may be this one.
func (d *deviceWatch) destination(pod *v1.Pod, devices placement.Devices, orHere bool) string {
	nodes, _ := d.a.node.inf.Lister().List(everything()) // a cache cannot fail
	pods, _ := d.a.api.pods.List(everything())
	site := placement.NewSite(nodes, pods).WithDevices(devices)
	for _, node := range nodes {
		here := node.Name == d.a.cfg.Name
		if hasCondition(&node.Status, v1.NodeReady, v1.ConditionTrue) &&
			site.Fits(pod, node.Name) == nil && (here && orHere || !here && d.a.volumesFollow(site, pod, node)) {
			return node.Name
		}
	}
	return ""
}
