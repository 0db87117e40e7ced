package lease

import (
	"context"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// podKey names a pod in the guard's order, so that a later daemon can judge it without Podman.
func podKey(pod *v1.Pod) string { return pod.Namespace + "/" + pod.Name + "/" + string(pod.UID) }

// PodPaused tells whether a pod is paused, or has been after a time.
func (h *Holder) PodPaused(pod *v1.Pod, since time.Time) bool { return h.Paused(podKey(pod), since) }

// running is [Agent.RunningOnce], and the pods that are to be paused rather than killed. Those of a peer that yields are
// not: they will be replaced, it may never learn of that, and their clients would hang.
func (h *Holder) running() (all []*runtime.Sandbox, pausable map[*runtime.Sandbox]*v1.Pod, any, known bool) {
	if h.cfg.EachOnce == nil || h.yields() {
		all, any, known = h.cfg.Agent.RunningOnce()
		return all, nil, any, known
	}
	pausable = map[*runtime.Sandbox]*v1.Pod{}
	known = h.cfg.EachOnce(func(pod *v1.Pod, s *runtime.Sandbox, ending bool) {
		if any = true; s == nil {
			return
		}
		if all = append(all, s); !ending && !h.writesShareAlone(pod) {
			pausable[s] = pod
		}
	})
	return all, pausable, any, known
}

// writesShareAlone tells whether a pod has a single-writer claim on a NAS. Paused, it would keep its locks there, and
// the kernel would flush its cached writes over those of its successor.
func (h *Holder) writesShareAlone(pod *v1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(v v1.Volume) bool {
		namespace, name := claimref.Of(pod, &v)
		claim, err := h.cfg.Claims.PersistentVolumeClaims(namespace).Get(name)
		if err != nil {
			return false
		}
		pv, err := h.cfg.Volumes.Get(claim.Spec.VolumeName)
		return err == nil && nas.Holds(pv) && nas.OneNode(pv.Spec.AccessModes)
	})
}

// synced reads this peer's state, which the lease has just brought up to date. A round to the leader for each object
// would outlast a renewal on a slow link.
func synced() metav1.GetOptions { return metav1.GetOptions{ResourceVersion: "0"} }

// owns implements [fence.Config]. It asks the API, since informers may be late.
func (h *Holder) owns(ctx context.Context, key string) (bool, error) {
	namespace, rest, _ := strings.Cut(key, "/")
	name, _, _ := strings.Cut(rest, "/")
	pod, err := h.cfg.Client.Pods(namespace).Get(ctx, name, synced())
	owns := err == nil && podKey(pod) == key && pod.DeletionTimestamp == nil
	for i := 0; owns && i < len(pod.Spec.Volumes); i++ {
		owns, err = h.stayed(ctx, pod, &pod.Spec.Volumes[i])
	}
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return owns, err
}

// stayed tells whether a volume is still where its pod is. A person can promote a copy while the pod is not evicted.
func (h *Holder) stayed(ctx context.Context, pod *v1.Pod, v *v1.Volume) (bool, error) {
	namespace, name := claimref.Of(pod, v)
	if name == "" {
		return true, nil
	}
	return h.isAt(ctx, namespace, name, pod.Spec.NodeName)
}

// ownsFolder implements [fence.Config].
func (h *Holder) ownsFolder(ctx context.Context, f fence.Folder) (bool, error) {
	namespace, name, _ := strings.Cut(f.Claim, "/")
	owns, err := h.isAt(ctx, namespace, name, h.cfg.Self)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return owns, err
}

// isAt tells whether a claim has a volume that a peer may write to.
func (h *Holder) isAt(ctx context.Context, namespace, name, peer string) (bool, error) {
	claim, err := h.cfg.Client.PersistentVolumeClaims(namespace).Get(ctx, name, synced())
	if err != nil || claim.Spec.VolumeName == "" {
		return false, err
	}
	pv, err := h.cfg.Client.PersistentVolumes().Get(ctx, claim.Spec.VolumeName, synced())
	return err == nil && (volume.Kind(pv) != volume.KindReplicated || volume.Home(pv) == peer), err
}
