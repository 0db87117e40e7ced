package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/claimref"
	workloadhealth "github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// placeTime is how long a pod is refused, with nothing under way, before it has no place: several of the scheduler's
	// tries. With claims it is claimTime, in which these are provisioned and [colocation] begins a move.
	placeTime = 4 * time.Second
	claimTime = 3 * tick
	// leaveTime is how long a pod may outlast its grace period and still count as leaving. It outlasts fencing.
	leaveTime = 30 * time.Second
)

func isUnplaced(obj any) bool {
	pod, is := obj.(*corev1.Pod)
	return is && pod.Spec.NodeName == "" && pod.DeletionTimestamp == nil && unschedulable(pod)
}

// placeJudge writes [workloadhealth.NoPlace]. The scheduler says why a pod fits nowhere, but not whether that will pass.
type placeJudge struct {
	*env
	writer kubernetes.Interface
	timer  *time.Timer
	// idle has, by pod, since when nothing has been under way for it.
	idle map[types.UID]time.Time
}

func runPlaceJudge(ctx context.Context, e *env) error {
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	w := newWaker()
	if err := w.on(podsOf(e)); err != nil {
		return err
	}
	if err := e.synced(ctx, podsOf(e), volumesOf(e)); err != nil {
		return err
	}
	j := &placeJudge{env: e, writer: client, timer: time.AfterFunc(time.Hour, w.wake)}
	defer j.timer.Stop()
	e.loop(ctx, w, nil, rareTick, j.reconcile)
	return nil
}

func (j *placeJudge) reconcile(ctx context.Context) (failures error) {
	pods, now := cached[corev1.Pod](podsOf(j)), time.Now()
	site := underWay{
		leaving: slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return !isLeaving(pod, now) }),
		volumes: cached[corev1.PersistentVolume](volumesOf(j)), members: j.cfg.Members.Snapshot(),
	}
	before := j.idle
	j.idle = map[types.UID]time.Time{}
	for _, pod := range pods {
		if !isUnplaced(pod) {
			continue
		}
		c := corev1.PodCondition{Type: workloadhealth.NoPlace, Status: corev1.ConditionFalse, Reason: "UnderWay", Message: site.concerning(pod)}
		if c.Message == "" {
			if j.idle[pod.UID] = before[pod.UID]; before[pod.UID].IsZero() {
				j.idle[pod.UID] = now
			}
			c.Status, c.Reason = corev1.ConditionTrue, "NothingUnderWay"
		}
		early := c.Message == "" && now.Sub(j.idle[pod.UID]) < patienceFor(pod)
		if early || c.Message != "" {
			j.timer.Reset(time.Second)
		}
		if !early {
			failures = errors.Join(failures, j.tell(ctx, pod, c))
		}
	}
	return failures
}

func patienceFor(pod *corev1.Pod) time.Duration {
	if len(claimref.All(pod, "")) > 0 || len(pod.Spec.ResourceClaims) > 0 {
		return claimTime
	}
	return placeTime
}

func (j *placeJudge) tell(ctx context.Context, pod *corev1.Pod, c corev1.PodCondition) error {
	if pod = pod.DeepCopy(); !podutil.UpdatePodCondition(&pod.Status, &c) {
		return nil
	}
	if _, err := j.writer.CoreV1().Pods(pod.Namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{}); err != nil && !stale(err) {
		return fmt.Errorf("say whether pod %s/%s will get a peer: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

func isLeaving(pod *corev1.Pod, now time.Time) bool {
	return pod.Spec.NodeName != "" && pod.DeletionTimestamp != nil && now.Before(pod.DeletionTimestamp.Add(leaveTime))
}

// underWay is what the cluster does that may give a pod a place.
type underWay struct {
	leaving []*corev1.Pod
	volumes []*corev1.PersistentVolume
	members map[string]Member
}

// concerning says what a pod waits for; "": nothing. Each of these things ends.
func (u underWay) concerning(pod *corev1.Pod) string {
	for _, other := range u.leaving {
		// Younger ones do not count, or a busy cluster would always have one. A lost one frees only its claims.
		frees := !podoptions.Lost(other) || len(claimref.All(pod, "")) > 0
		if frees && !pod.CreationTimestamp.Before(&other.CreationTimestamp) {
			return "waits for other pods to end"
		}
	}
	for _, pv := range u.volumes {
		claim, to := pv.Spec.ClaimRef, pv.Annotations[volume.TargetAnnotation]
		if claim != nil && to != "" && u.members[to].Liveness == Alive && volume.CatchingUp(pv, to) &&
			slices.Contains(claimref.All(pod, ""), claim.Namespace+"/"+claim.Name) {
			return "waits for its volume to move to " + to
		}
	}
	for _, name := range slices.Sorted(maps.Keys(u.members)) {
		if u.members[name].Restarting {
			return "waits for the daemon of " + name + " to restart"
		}
	}
	return ""
}
