// Package layers passes the writable layer of a container with the option docker on to its next run on this machine:
// within its pod always, and to another pod of its workload if it is listed (package keptlayers). All state is in the
// engine and the API. Package node calls it; see docs/design/compose.md.
package layers

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	typedapps "k8s.io/client-go/kubernetes/typed/apps/v1"
	typedbatch "k8s.io/client-go/kubernetes/typed/batch/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

const (
	// readTime bounds how long a pod waits for an API without quorum.
	readTime = 10 * time.Second
	// removalTime is how long after its grace period a pod is waited for. Later it hangs.
	removalTime = 30 * time.Second
)

// Keeper has the layers of one peer. It is safe for concurrent use.
type Keeper struct {
	Peer       string
	Engine     runtime.Layers // nil: no layer is kept
	Pods       corelisters.PodLister
	Namespaces corelisters.NamespaceLister
	Workloads  typedapps.AppsV1Interface
	Jobs       typedbatch.JobsGetter

	swept atomic.Bool // the last sweep found no holder, and none was made since
}

// Keeps tells whether a container keeps its layer. In a user namespace, the next pod could have other IDs.
func (k *Keeper) Keeps(pod *v1.Pod, options podoptions.Options, container string) bool {
	return k.Engine != nil && options.Container(container).Docker && !spec.OwnUsers(pod) &&
		slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool { return c.Name == container })
}

// Hold saves the layers of a pod's containers, which are about to be removed. For a terminating pod it does so only
// if it was evicted, or its workload lists it or cannot be read.
func (k *Keeper) Hold(ctx context.Context, pod *v1.Pod, options podoptions.Options, containers []runtime.Container,
	terminating bool) (errs error) {
	containers = slices.DeleteFunc(newestFirst(containers), func(c runtime.Container) bool {
		return !k.Keeps(pod, options, c.Labels[spec.LabelContainer])
	})
	if len(containers) == 0 {
		return nil
	}
	if _, evicted := podutil.GetPodCondition(&pod.Status, v1.DisruptionTarget); terminating && evicted == nil {
		if listed, err := k.listed(ctx, pod.Namespace, workloadOf(pod)); err == nil && !slices.Contains(listed, pod.UID) {
			return nil
		}
	}
	defer k.swept.Store(false)
	done := map[string]bool{}
	for _, c := range containers {
		if name := c.Labels[spec.LabelContainer]; !done[name] {
			held, err := k.Engine.HoldLayer(ctx, c, k.holderLabels(pod, c))
			done[name], errs = held || err != nil, errors.Join(errs, err)
		}
	}
	return errs
}

// HoldOrphan is [Keeper.Hold] for the containers of a pod that the API no longer has, if another takes over from it.
func (k *Keeper) HoldOrphan(ctx context.Context, of spec.Identity, containers []runtime.Container) error {
	pods, _ := k.Pods.Pods(of.Namespace).List(labels.Everything()) // a cache cannot fail
	for _, heir := range pods {
		if slices.Contains(keptlayers.On(k.Peer, heir.Annotations), of.UID) {
			pod := *heir // it has the same template
			pod.UID = of.UID
			options, err := podoptions.Of(pod.Annotations)
			if err != nil {
				return err
			}
			return k.Hold(ctx, &pod, options, containers, false)
		}
	}
	return nil
}

// Await returns when the pods are gone that terminate here and will leave their layers for this container.
func (k *Keeper) Await(ctx context.Context, pod *v1.Pod, options podoptions.Options, container string) error {
	if !k.Keeps(pod, options, container) {
		return nil
	}
	leaving, grace := keptlayers.On(k.Peer, pod.Annotations), plan.PodGrace(pod)
	for _, other := range k.podsOf(pod.Namespace, workloadOf(pod)) {
		if other.DeletionTimestamp == nil || other.Spec.NodeName != k.Peer || !keptlayers.Inherits(pod) {
			continue
		}
		if listed, err := k.listed(ctx, pod.Namespace, workloadOf(pod)); err != nil {
			return err
		} else if slices.Contains(listed, other.UID) {
			leaving = append(leaving, other.UID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, grace+removalTime)
	defer cancel()
	for len(leaving) > 0 {
		switch left, err := k.Engine.List(ctx, map[string]string{spec.LabelPodUID: string(leaving[0])}); {
		case ctx.Err() != nil:
			return fmt.Errorf("wait for the previous pod to stop: %w", ctx.Err())
		case err == nil && len(left) == 0: // a list may fail for a sandbox that is half removed
			leaving = leaving[1:]
		default:
			backoff.Sleep(ctx, 200*time.Millisecond)
		}
	}
	return nil
}

// Inherit gives the new container id the layer of its last run, if this machine has that. earlier are the other
// containers of its sandbox.
func (k *Keeper) Inherit(ctx context.Context, pod *v1.Pod, container, id string, earlier []runtime.Container) error {
	// take moves the newest layer that these pods have among some containers.
	take := func(some []runtime.Container, pods ...types.UID) (bool, error) {
		for _, c := range newestFirst(some) {
			if c.ID == id || c.Labels[spec.LabelContainer] != container || !slices.Contains(pods, podOf(c)) {
				continue
			}
			if moved, err := k.Engine.MoveLayer(ctx, c.ID, id); moved || err != nil {
				return moved, err
			}
		}
		return false, nil
	}
	if moved, err := take(earlier, pod.UID); moved || err != nil {
		return err
	}
	holders, err := k.Engine.Holders(ctx)
	holders = slices.DeleteFunc(holders, func(c runtime.Container) bool {
		return !k.isIn(pod.Namespace, c) || c.Labels[labelWorkload] != workloadOf(pod)
	})
	if len(holders) == 0 {
		return err
	}
	if moved, err := take(holders, pod.UID); moved || err != nil {
		return err
	}
	listed := keptlayers.On(k.Peer, pod.Annotations)
	if keptlayers.Inherits(pod) {
		listed, err = k.listed(ctx, pod.Namespace, workloadOf(pod))
	}
	if err == nil {
		_, err = take(holders, listed...)
	}
	return err
}

// Sweep removes the holders that no container will ask for. awaits tells whether a pod is on this peer, and if so
// whether that container of it may still need its holder. Without holders it asks nobody.
func (k *Keeper) Sweep(ctx context.Context, awaits func(pod types.UID, container string) (here, waits bool)) error {
	if k.Engine == nil || k.swept.Swap(true) {
		return nil
	}
	holders, errs := k.Engine.Holders(ctx)
	if errs != nil || len(holders) > 0 {
		k.swept.Store(false)
	}
	for _, c := range holders {
		var err error
		here, wanted := awaits(podOf(c), c.Labels[spec.LabelContainer])
		if !here {
			wanted, err = k.hasHeir(ctx, c)
		}
		if err == nil && !wanted {
			err = k.Engine.RemoveContainer(ctx, c.ID)
		}
		errs = errors.Join(errs, err)
	}
	return errs
}

// hasHeir tells whether the pod of a holder is listed, and its workload is stopped or has a pod yet to start.
func (k *Keeper) hasHeir(ctx context.Context, holder runtime.Container) (bool, error) {
	namespace, workload := holder.Labels[spec.LabelPodNamespace], holder.Labels[labelWorkload]
	if !k.isIn(namespace, holder) {
		return false, nil
	}
	listed, err := k.listed(ctx, namespace, workload)
	pods := k.podsOf(namespace, workload)
	for _, pod := range pods {
		listed = append(listed, keptlayers.On(k.Peer, pod.Annotations)...)
	}
	return slices.Contains(listed, podOf(holder)) && (len(pods) == 0 || slices.ContainsFunc(pods, func(pod *v1.Pod) bool {
		return pod.DeletionTimestamp != nil || slices.Contains(listed, pod.UID) ||
			!slices.ContainsFunc(pod.Status.ContainerStatuses, func(s v1.ContainerStatus) bool {
				return s.Name == holder.Labels[spec.LabelContainer] && keptlayers.HasRun(s)
			})
	})), err
}

// listed returns the pods of this peer whose layers a workload keeps.
func (k *Keeper) listed(ctx context.Context, namespace, workload string) (_ []types.UID, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	var object metav1.Object = &metav1.ObjectMeta{}
	switch kind, name, _ := strings.Cut(workload, "/"); kind {
	case "Deployment":
		object, err = k.Workloads.Deployments(namespace).Get(ctx, name, metav1.GetOptions{})
	case "DaemonSet":
		object, err = k.Workloads.DaemonSets(namespace).Get(ctx, name, metav1.GetOptions{})
	case "Job":
		object, err = k.Jobs.Jobs(namespace).Get(ctx, name, metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read %s: %w", workload, err)
	}
	return keptlayers.On(k.Peer, object.GetAnnotations()), nil
}

// podsOf returns the pods of a workload on all peers, without those that were evicted and only stay in the API.
func (k *Keeper) podsOf(namespace, workload string) []*v1.Pod {
	pods, _ := k.Pods.Pods(namespace).List(labels.Everything()) // a cache cannot fail
	return slices.DeleteFunc(pods, func(pod *v1.Pod) bool {
		return workloadOf(pod) != workload || podutil.IsPodTerminal(pod) && pod.DeletionTimestamp == nil && !rerun.Applies(pod)
	})
}

func workloadOf(pod *v1.Pod) string { return path.Join(workloads.Of(pod)) }

func podOf(c runtime.Container) types.UID { return types.UID(c.Labels[spec.LabelPodUID]) }

func newestFirst(all []runtime.Container) []runtime.Container {
	return slices.SortedFunc(slices.Values(all), func(a, b runtime.Container) int {
		_, first, _ := spec.ContainerIdentity(a)
		_, second, _ := spec.ContainerIdentity(b)
		return second - first
	})
}
