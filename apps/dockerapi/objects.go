package dockerapi

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/pointers"
)

// objects are all that the containers and volumes of a scope are derived from.
type objects struct {
	pods        v1.PodList
	services    v1.ServiceList
	records     v1.ConfigMapList
	deployments appsv1.DeploymentList
	daemonSets  appsv1.DaemonSetList
	jobs        batchv1.JobList
	// sets give their IDs to replicas without a pod. They are read only if there may be some, and if the caller may.
	sets   appsv1.ReplicaSetList
	claims v1.PersistentVolumeClaimList
	// claimsRefused is why the caller may not list the claims; nil: it may.
	claimsRefused error
}

func (c Caller) read(ctx context.Context, scope string) (*objects, error) {
	const ofProjects = "?labelSelector=" + compose.ProjectLabel
	list := func(group, resource string, into any) func() error {
		return func() error { return c.call(ctx, http.MethodGet, group+scope+"/"+resource, nil, into) }
	}
	o := &objects{}
	var g errgroup.Group
	g.Go(list("/api/v1", "pods", &o.pods))
	g.Go(list("/api/v1", "services"+ofProjects, &o.services))
	g.Go(list("/api/v1", "configmaps?fieldSelector=metadata.name%3D"+compose.RecordName, &o.records))
	g.Go(list("/apis/apps/v1", "deployments"+ofProjects, &o.deployments))
	g.Go(list("/apis/apps/v1", "daemonsets"+ofProjects, &o.daemonSets))
	g.Go(list("/apis/batch/v1", "jobs"+ofProjects, &o.jobs))
	g.Go(func() error {
		err := list("/api/v1", "persistentvolumeclaims", &o.claims)()
		if codeOf(err) == http.StatusForbidden {
			o.claimsRefused, err = err, nil
		}
		return err
	})
	if err := g.Wait(); err != nil {
		return nil, err
	}
	if o.mayLackPods() {
		if err := list("/apis/apps/v1", "replicasets"+ofProjects, &o.sets)(); codeOf(err) != http.StatusForbidden {
			return o, err
		}
	}
	return o, nil
}

// mayLackPods reports whether a Deployment may have a replica without a pod.
func (o *objects) mayLackPods() bool {
	pods := o.podsByWorkload()
	return slices.ContainsFunc(o.deployments.Items, func(d appsv1.Deployment) bool {
		wanted := int(ptr.Deref(d.Spec.Replicas, 1))
		return wanted == 0 || len(pods[workloadOf(&d)]) < wanted
	})
}

// workloadOf returns a key that is the same for a workload of a project and its pods.
func workloadOf(o metav1.Object) string {
	return o.GetNamespace() + "/" + o.GetLabels()[compose.ServiceLabel]
}

// podsByWorkload returns the pods of projects, without those that were deleted on a dead peer.
func (o *objects) podsByWorkload() map[string][]*v1.Pod {
	all := map[string][]*v1.Pod{}
	for _, pod := range pointers.To(o.pods.Items) {
		if pod.Labels[compose.ProjectLabel] != "" && !podoptions.Lost(pod) {
			all[workloadOf(pod)] = append(all[workloadOf(pod)], pod)
		}
	}
	return all
}

// workloads returns the objects that have the containers of projects. A pod stands for the workload of a `compose run`, and
// for one that was deleted before its pods.
func (o *objects) workloads(pods map[string][]*v1.Pod) (all []metav1.Object) {
	for i := range o.deployments.Items {
		all = append(all, &o.deployments.Items[i])
	}
	for i := range o.daemonSets.Items {
		all = append(all, &o.daemonSets.Items[i])
	}
	for i := range o.jobs.Items {
		all = append(all, &o.jobs.Items[i])
	}
	unowned := maps.Clone(pods)
	for _, w := range all {
		delete(unowned, workloadOf(w))
	}
	for _, siblings := range unowned {
		all = append(all, siblings[0])
	}
	return all
}

// namespaces returns what the containers of each namespace share.
func (o *objects) namespaces() func(name string) *namespace {
	all := map[string]*namespace{}
	of := func(name string) *namespace {
		if all[name] == nil {
			all[name] = &namespace{name: name, claims: map[string]*v1.PersistentVolumeClaim{}, claimsRefused: o.claimsRefused}
		}
		return all[name]
	}
	for _, record := range o.records.Items {
		of(record.Namespace).record = record.Data
	}
	for _, claim := range pointers.To(o.claims.Items) {
		of(claim.Namespace).claims[claim.Name] = claim
	}
	return of
}

// addTo adds the containers and volumes to a view.
func (o *objects) addTo(v *view, log *slog.Logger) {
	damaged := func(object metav1.Object, err error) {
		if err != nil {
			log.Warn("an object is damaged: run `rookery compose up`", "namespace", object.GetNamespace(), "name", object.GetName(), "err", err)
		}
	}
	namespace, ports := o.namespaces(), container.Ports{}
	for _, service := range pointers.To(o.services.Items) {
		damaged(service, ports.Add(service))
	}
	for _, pod := range pointers.To(o.pods.Items) {
		if pod.Labels[compose.ProjectLabel] != "" || podoptions.Lost(pod) {
			continue
		}
		for _, spec := range pod.Spec.Containers {
			v.all = append(v.all, newInstance(container.Of(pod, spec.Name), v, namespace(pod.Namespace)))
		}
	}
	pods, sets := o.podsByWorkload(), map[string][]*appsv1.ReplicaSet{}
	for _, set := range pointers.To(o.sets.Items) {
		sets[workloadOf(set)] = append(sets[workloadOf(set)], set)
	}
	for _, object := range o.workloads(pods) {
		in := namespace(object.GetNamespace())
		w, err := container.WorkloadOf(in.project(), object)
		damaged(object, err)
		w.AdoptLabelled(pods[workloadOf(object)], sets[workloadOf(object)])
		for _, c := range w.Containers() {
			if c.Provisional && !c.Final { // its pod is about to come, and it would seem destroyed then
				continue
			}
			c.Publish(ports)
			one := newInstance(c, v, in)
			damaged(object, one.addComposeLabels())
			v.all = append(v.all, one)
		}
	}
	v.claimsRefused = cmp.Or(v.claimsRefused, o.claimsRefused)
	for _, claim := range pointers.To(o.claims.Items) {
		damaged(claim, v.addVolume(claim, namespace(claim.Namespace).project()))
	}
}
