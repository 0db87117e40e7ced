package rollout

import (
	"maps"
	"math"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	util "k8s.io/kubectl/pkg/util/deployment"
)

// This file has the rules of Kubernetes' Deployment controller that kubectl's package does not export. The controller's own
// package would bring the server's types and feature gates into kubectl. TestKubernetesRules compares the two.

// Reasons of a Deployment's conditions.
const (
	reasonUpdated   = "ReplicaSetUpdated"
	reasonComplete  = "NewReplicaSetAvailable"
	reasonAvailable = "MinimumReplicasAvailable"
)

// templateOf is the template that a Deployment has when the ReplicaSet is its new one.
func templateOf(set *appsv1.ReplicaSet) corev1.PodTemplateSpec { return withoutHash(set.Spec.Template) }

// withoutHash shares all but the labels with t.
func withoutHash(t corev1.PodTemplateSpec) corev1.PodTemplateSpec {
	t.Labels = maps.Clone(t.Labels)
	delete(t.Labels, appsv1.DefaultDeploymentUniqueLabelKey)
	return t
}

// newSet is the oldest ReplicaSet that has the Deployment's template; nil: there is none.
func newSet(d *appsv1.Deployment, sets []*appsv1.ReplicaSet) (found *appsv1.ReplicaSet) {
	template := withoutHash(d.Spec.Template)
	for _, set := range sets {
		if (found == nil || older(set, found) < 0) && equality.Semantic.DeepEqual(templateOf(set), template) {
			found = set
		}
	}
	return found
}

// limits are maxSurge and maxUnavailable in pods.
func limits(d *appsv1.Deployment) (surge, unavailable int32) {
	rolling := d.Spec.Strategy.RollingUpdate
	if d.Spec.Strategy.Type != appsv1.RollingUpdateDeploymentStrategyType || rolling == nil {
		return 0, 0
	}
	surge, unavailable, _ = util.ResolveFenceposts(rolling.MaxSurge, rolling.MaxUnavailable, replicas(d)) // the API has validated them
	return surge, min(unavailable, replicas(d))
}

// deadline is progressDeadlineSeconds; 0: there is none.
func deadline(d *appsv1.Deployment) time.Duration {
	if seconds := d.Spec.ProgressDeadlineSeconds; seconds != nil && *seconds != math.MaxInt32 {
		return time.Duration(*seconds) * time.Second
	}
	return 0
}

// noteScale writes for which replicas, and for how many pods of all versions, a ReplicaSet was scaled.
func noteScale(set *appsv1.ReplicaSet, desired, most int32) (changed bool) {
	changed = put(&set.Annotations, util.DesiredReplicasAnnotation, strconv.Itoa(int(desired)))
	return put(&set.Annotations, util.MaxReplicasAnnotation, strconv.Itoa(int(most))) || changed
}
