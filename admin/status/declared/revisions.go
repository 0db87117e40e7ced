package declared

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kubernetes/pkg/controller/deployment/util"
)

// revisions are those of a workload; none if they cannot be read, which is logged.
func (r *Reader) revisions(ctx context.Context, obj metav1.Object) []appsv1.ControllerRevision {
	all, err := r.listRevisions(ctx, obj)
	if err != nil {
		r.log.Warn("revisions are not readable", "object", obj.GetNamespace()+"/"+obj.GetName(), "err", err)
		return nil
	}
	return slices.DeleteFunc(all, func(rev appsv1.ControllerRevision) bool { return !metav1.IsControlledBy(&rev, obj) })
}

// listRevisions returns those of a workload's namespace and kind.
func (r *Reader) listRevisions(ctx context.Context, obj metav1.Object) (all []appsv1.ControllerRevision, _ error) {
	apps, local := r.client.AppsV1(), metav1.ListOptions{ResourceVersion: "0"}
	if _, is := obj.(*appsv1.Deployment); !is {
		list, err := apps.ControllerRevisions(obj.GetNamespace()).List(ctx, local)
		if err != nil {
			return nil, err
		}
		return list.Items, nil
	}
	sets, err := apps.ReplicaSets(obj.GetNamespace()).List(ctx, local)
	if err != nil {
		return nil, err
	}
	for _, set := range sets.Items {
		if revision, err := util.Revision(&set); err == nil { // else no undo finds it either
			all = append(all, appsv1.ControllerRevision{ObjectMeta: set.ObjectMeta, Revision: revision})
		}
	}
	return all, nil
}
