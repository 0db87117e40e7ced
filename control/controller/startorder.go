package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/pointers"
)

// A held pod looks at the pods every orderPoll, at first more often, and lists the workloads every orderRelist. Only the leader has
// informers of those.
const orderPoll, orderRelist = 250 * time.Millisecond, 5 * time.Second

// StartOrder is the scheduling gate's decision for a pod that starts again where it ran, as after a reboot. It runs on
// that pod's peer, needs no quorum, and implements node.StartOrder. All fields are required.
type StartOrder struct {
	Self    string
	Client  kubernetes.Interface // lists workloads
	Pods    corelisters.PodLister
	Members Members
	Log     *slog.Logger
}

// Await implements node.StartOrder.
func (o StartOrder) Await(ctx context.Context, pod *corev1.Pod, own func(types.UID) *corev1.PodStatus,
	waits func(string),
) (without []string) {
	var s dependencies
	var listed time.Time
	for since, told := time.Now(), ""; ; {
		if time.Since(listed) >= orderRelist {
			if fresh, err := o.workloads(ctx, pod.Namespace); err == nil {
				s, listed = fresh, time.Now()
			} else if time.Since(since) > resumeWait {
				return []string{"its dependencies: " + err.Error()}
			} else {
				o.Log.Debug("the dependencies of a pod are looked up again", "pod", pod.Name, "err", err)
			}
		}
		if !listed.IsZero() {
			o.observe(&s, pod.Namespace, own)
			if s.awaitsPeer() {
				since = s.now
			}
			d := s.decideWith(pod, patience{resumes: !orderedToStart(pod), waited: s.now.Sub(since), booted: true})
			if d.waits == "" {
				return d.without
			}
			if d.waits != told {
				told = d.waits
				waits(told)
			}
		}
		if !backoff.Sleep(ctx, min(orderPoll, orderPoll/16+time.Since(since)/16)) {
			return nil
		}
	}
}

// orderedToStart tells whether a user has started a container of a pod, and wants it to wait as it did the first time.
func orderedToStart(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		return podoptions.OrderOf(pod, c.Name).AfterDependencies && podoptions.StateOf(pod, c.Name).Pending != ""
	})
}

// workloads lists those of a namespace, as this peer has them.
func (o StartOrder) workloads(ctx context.Context, namespace string) (s dependencies, _ error) {
	apps, local := o.Client.AppsV1(), metav1.ListOptions{ResourceVersion: "0"}
	deployments, err1 := apps.Deployments(namespace).List(ctx, local)
	sets, err2 := apps.ReplicaSets(namespace).List(ctx, local)
	daemonSets, err3 := apps.DaemonSets(namespace).List(ctx, local)
	jobs, err4 := o.Client.BatchV1().Jobs(namespace).List(ctx, local)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return s, fmt.Errorf("list the workloads of %s: %w", namespace, err)
	}
	s.deployments, s.sets = pointers.To(deployments.Items), pointers.To(sets.Items)
	s.daemonSets, s.jobs = pointers.To(daemonSets.Items), pointers.To(jobs.Items)
	return s, nil
}

// observe fills in the members and the pods. Those of this peer get the status that its agent has now.
func (o StartOrder) observe(s *dependencies, namespace string, own func(types.UID) *corev1.PodStatus) {
	s.members, s.now = o.Members.Snapshot(), time.Now()
	self, known := s.members[o.Self]
	island := self.Stale && self.Awaited == 0
	if known {
		self.Liveness, self.Stale = Alive, false
		s.members[o.Self] = self
	}
	s.pods, _ = o.Pods.Pods(namespace).List(labels.Everything()) // a cache does not fail
	for i, pod := range s.pods {
		if pod.Spec.NodeName != o.Self || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
			continue
		}
		current := corev1.Pod{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}
		if status := own(pod.UID); status != nil && (island || inAPI(status, pod)) {
			current.Status = *status
		}
		s.pods[i] = &current
	}
}

// inAPI tells whether the API has the running containers of a status. Names and Services lead to them only then.
func inAPI(status *corev1.PodStatus, pod *corev1.Pod) bool {
	return !slices.ContainsFunc(status.ContainerStatuses, func(own corev1.ContainerStatus) bool {
		return own.State.Running != nil && !slices.ContainsFunc(pod.Status.ContainerStatuses, func(api corev1.ContainerStatus) bool {
			return api.Name == own.Name && api.ContainerID == own.ContainerID && api.Ready == own.Ready
		})
	})
}
