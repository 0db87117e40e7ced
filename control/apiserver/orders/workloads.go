package orders

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// workloadOrder is a start or a restart of containers that need new pods for it.
type workloadOrder struct {
	podoptions.Order
	kind, namespace, name string
	uid                   types.UID // empty: any workload of that name
	dryRun                bool
}

func (s Server) takeForWorkload(r *http.Request, kind string, verb podoptions.Verb) (none dockerwire.OrderAnswer, _ error) {
	asked, order, err := read(r, verb)
	if err != nil {
		return none, err
	}
	o := workloadOrder{order, kind, r.PathValue("namespace"), r.PathValue("name"), asked.UID, r.URL.Query().Has("dryRun")}
	switch kind {
	case "Deployment":
		return s.scaleUp(r.Context(), o)
	case "DaemonSet":
		return s.selectPeers(r.Context(), o)
	}
	return s.runAgain(r.Context(), o)
}

// check refuses a workload that is not the one meant, or that Kubernetes' rules alone apply to.
func (o workloadOrder) check(workload metav1.Object, template *v1.PodTemplateSpec) error {
	switch {
	case cmp.Or(o.uid, workload.GetUID()) != workload.GetUID():
		return apierrors.NewNotFound(schema.GroupResource{Resource: o.kind}, o.name)
	case workload.GetDeletionTimestamp() != nil:
		return conflict("is being removed")
	case template.Annotations[podoptions.Annotation] == "":
		return conflict(fmt.Sprintf("is of no Compose service: change its %s, or create that again", o.kind))
	}
	return nil
}

// scaleUp gives a Deployment without replicas those that its services are described with.
func (s Server) scaleUp(ctx context.Context, o workloadOrder) (none dockerwire.OrderAnswer, _ error) {
	deployments := s.Client.AppsV1().Deployments(o.namespace)
	d, err := deployments.Get(ctx, o.name, metav1.GetOptions{})
	if err != nil {
		return none, err
	}
	described, _ := container.DescriptionOf(d) // without a description it has no replicas to start
	replicas := described.Replicas
	stopped := ptr.Deref(d.Spec.Replicas, 1) == 0 && replicas > 0
	if err := o.check(d, &d.Spec.Template); err != nil || !stopped || o.dryRun {
		return answer(stopped), err
	}
	_, err = deployments.Patch(ctx, o.name, types.MergePatchType, releasing(d).with(replicas, "spec", "replicas").json(), patchOptions())
	return answer(true), err
}

// selectPeers removes the [replica.StoppedSelector] of a DaemonSet.
func (s Server) selectPeers(ctx context.Context, o workloadOrder) (none dockerwire.OrderAnswer, _ error) {
	sets := s.Client.AppsV1().DaemonSets(o.namespace)
	d, err := sets.Get(ctx, o.name, metav1.GetOptions{})
	if err != nil {
		return none, err
	}
	_, stopped := d.Spec.Template.Spec.NodeSelector[replica.StoppedSelector]
	if err := o.check(d, &d.Spec.Template); err != nil || !stopped || o.dryRun {
		return answer(stopped), err
	}
	change := releasing(d).with(nil, "spec", "template", "spec", "nodeSelector", replica.StoppedSelector)
	_, err = sets.Patch(ctx, o.name, types.MergePatchType, change.json(), patchOptions())
	return answer(true), err
}

func answer(starts bool) dockerwire.OrderAnswer {
	return dockerwire.OrderAnswer{Unchanged: !starts, Anew: starts}
}

// releasing returns a merge patch of a workload that lets its next pods run what a user has stopped.
func releasing(workload metav1.Object) patch {
	p := patch{}.with(workload.GetUID(), "metadata", "uid")
	for label := range replica.Halted(workload) {
		p.with(nil, "metadata", "labels", label)
	}
	return p
}
