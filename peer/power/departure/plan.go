package departure

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
)

// patient is the toleration of an unreachable node from which a pod is meant to sit out a reboot.
const patient = time.Minute

// view is the cluster as the departing peer sees it.
type view struct {
	self    string
	nodes   []*v1.Node // the others that are Ready and alive
	pods    []*v1.Pod  // of all nodes
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
	devices placement.Devices  // may be nil
	surging map[types.UID]bool // controllers that allow a pod to run beside its successor
}

// fate is what becomes of one pod of the departing peer.
type fate struct {
	pod    *v1.Pod
	stays  error // why it is not handed over; nil: it is
	serves bool  // it runs on until its successor is Ready
}

// plan decides about each pod of the peer, those of higher priority first. A pod is handed over only if its successor
// can be expected to run: one that stays runs again after the boot, even without the other peers.
func plan(v view) []fate {
	var fates []fate
	for _, pod := range v.pods {
		if pod.Spec.NodeName == v.self && pod.DeletionTimestamp == nil && !podutil.IsPodTerminal(pod) {
			fates = append(fates, fate{pod: pod, stays: bound(pod)})
		}
	}
	slices.SortFunc(fates, func(a, b fate) int {
		return cmp.Or(cmp.Compare(priority(b.pod), priority(a.pod)), cmp.Compare(key(a.pod), key(b.pod)))
	})
	site := placement.NewSite(v.nodes, v.pods).WithDevices(v.devices)
	for i := range fates {
		if f := &fates[i]; f.stays == nil {
			f.stays = v.place(site, f.pod)
			f.serves = f.stays == nil && podutil.IsPodReady(f.pod) && len(claimref.All(f.pod, "")) == 0 && v.surging[metav1.GetControllerOf(f.pod).UID]
		}
	}
	v.keepTogether(fates)
	return fates
}

// bound says why a pod is not handed over, whatever other machines there are.
func bound(pod *v1.Pod) error {
	switch owner := metav1.GetControllerOf(pod); {
	case owner == nil:
		return errors.New("no controller would recreate it")
	case owner.Kind == "DaemonSet" || owner.Kind == "Node":
		return errors.New("it belongs to this machine")
	case pod.Annotations[volume.FailoverAnnotation] == volume.FailoverWait:
		return errors.New("it is annotated to wait for this machine")
	case podoptions.Stopped(pod) && len(claimref.All(pod, "")) == 0: // with one, it would hold up the others that use it
		return errors.New("it is stopped")
	}
	first := slices.IndexFunc(pod.Spec.Tolerations, func(t v1.Toleration) bool {
		return (t.Key == "" || t.Key == v1.TaintNodeUnreachable) && (t.Effect == "" || t.Effect == v1.TaintEffectNoExecute)
	})
	if first < 0 {
		return nil
	}
	if seconds := pod.Spec.Tolerations[first].TolerationSeconds; seconds == nil || *seconds >= int64(patient.Seconds()) {
		return errors.New("it tolerates the machine's absence")
	}
	return nil
}

// place takes room for the pod's successor on the first node that has it, or says why none has.
func (v view) place(site *placement.Site, pod *v1.Pod) error {
	why := errors.New("no other machine is Ready")
	for _, node := range v.nodes {
		err := cmp.Or(v.reaches(pod, node), site.Fits(pod, node.Name))
		if err == nil {
			site.Move(pod, node.Name)
			return nil
		}
		why = fmt.Errorf("no other machine can take it: %s %w", node.Name, err)
	}
	return why
}

// reaches says why the pod would not have its volumes on a node in time. The error reads after the node's name.
func (v view) reaches(pod *v1.Pod, node *v1.Node) error {
	for _, ref := range claimref.All(pod, "") {
		namespace, name := claimref.Split(ref, "")
		claim, err := v.claims.PersistentVolumeClaims(namespace).Get(name)
		if err != nil {
			return fmt.Errorf("would not find claim %s", name)
		}
		if claim.Annotations[volume.FailoverAnnotation] == volume.FailoverWait {
			return fmt.Errorf("may not have claim %s, which is annotated to wait", alias.InProject(claim))
		}
		pv, err := v.volumes.Get(claim.Spec.VolumeName)
		switch {
		case err != nil: // it has no data yet
		case volume.Kind(pv) == volume.KindReplicated:
			if r := volume.RecordOf(pv, nil); r.Primary() != node.Name && !slices.Contains(r.InSync, node.Name) {
				return fmt.Errorf("has no copy of claim %s that is in sync", alias.InProject(claim))
			}
		case volume.Kind(pv) == volume.KindLocal || pv.Spec.HostPath != nil || storagehelpers.CheckNodeAffinity(pv, node.Labels) != nil:
			return fmt.Errorf("does not have the data of claim %s", alias.InProject(claim))
		}
	}
	return nil
}

// keepTogether has those pods stay that share a replicated volume with one that stays: it is on one machine at a time.
func (v view) keepTogether(fates []fate) {
	held := map[string]bool{}
	for changed := true; changed; {
		changed = false
		for i := range fates {
			f := &fates[i]
			for _, pv := range volume.UsedBy(f.pod, v.claims, v.volumes) {
				switch {
				case volume.Kind(pv) != volume.KindReplicated:
				case f.stays != nil && !held[pv.Name]:
					held[pv.Name], changed = true, true
				case f.stays == nil && held[pv.Name]:
					f.stays, changed = errors.New("it shares a volume with a pod that stays"), true
				}
			}
		}
	}
}

// surges tells whether a Deployment may have more pods running than its replicas.
func surges(strategy appsv1.DeploymentStrategy) bool {
	if strategy.Type == appsv1.RecreateDeploymentStrategyType {
		return false
	}
	rolling := strategy.RollingUpdate
	if rolling == nil || rolling.MaxSurge == nil {
		return true
	}
	surge, err := intstr.GetScaledValueFromIntOrPercent(rolling.MaxSurge, 100, true)
	return err == nil && surge > 0
}

func priority(pod *v1.Pod) int32 {
	if pod.Spec.Priority == nil {
		return 0
	}
	return *pod.Spec.Priority
}

func key(pod *v1.Pod) string { return pod.Namespace + "/" + pod.Name }
