package checkpoint

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/volume"
)

// Claims returns the bound claims that workloads of a namespace use now, sorted: those of their templates and of their
// pods, and all that a StatefulSet has made. A workload that does not exist has none. Ephemeral volumes are left out.
// Those of the workloads that they link ([LinkAnnotation]) are added, and those of more that are bound.
func Claims(ctx context.Context, api kubernetes.Interface, namespace string, of []Workload, more ...string) (
	[]string, error) {
	all, err := api.CoreV1().PersistentVolumeClaims(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the claims of namespace %s: %w", namespace, err)
	}
	var bound []string
	for _, claim := range all.Items {
		if claim.Spec.VolumeName != "" && claim.DeletionTimestamp == nil {
			bound = append(bound, claim.Name)
		}
	}
	return UsedAmong(ctx, api, namespace, of, bound, more...)
}

// UsedAmong is [Claims] for some claims, which need not exist.
func UsedAmong(ctx context.Context, api kubernetes.Interface, namespace string, of []Workload, claims []string,
	more ...string) (used []string, _ error) {
	if len(claims) == 0 {
		return nil, nil
	}
	named, prefixes, err := usedBy(ctx, api, namespace, of)
	if err != nil {
		return nil, err
	}
	for _, claim := range slices.Sorted(slices.Values(claims)) {
		made := slices.ContainsFunc(prefixes, func(prefix string) bool { return numbered(claim, prefix) })
		if made || slices.Contains(named, claim) || slices.Contains(more, claim) {
			used = append(used, claim)
		}
	}
	return used, nil
}

// Coverable is [Claims], or none if it is certain that none has a replicated volume. Then no Checkpoint is worth making.
// Who may not read PersistentVolumes leaves that to the leader.
func (c *Client) Coverable(ctx context.Context, namespace string, of []Workload, more ...string) ([]string, error) {
	claims, err := Claims(ctx, c.api, namespace, of, more...)
	for _, name := range claims {
		claim, err := c.api.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
		var pv *corev1.PersistentVolume
		if err == nil {
			pv, err = c.api.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
		}
		if apierrors.IsForbidden(err) || err == nil && volume.Kind(pv) == volume.KindReplicated {
			return claims, nil
		} else if err != nil && !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("read the volume of claim %s: %w", name, err)
		}
	}
	return nil, err
}

// usedBy returns the claims that workloads and their pods name, and how the names of StatefulSets' claims begin.
func usedBy(ctx context.Context, api kubernetes.Interface, namespace string, of []Workload) (named, prefixes []string,
	err error) {
	for i, all := 0, slices.Clone(of); i < len(all); i++ {
		w := all[i]
		template, templates, err := templateOf(ctx, api, namespace, w)
		if apierrors.IsNotFound(err) {
			continue
		} else if err != nil {
			return nil, nil, fmt.Errorf("read %s %s/%s: %w", w.Kind, namespace, w.Name, err)
		}
		named = append(named, health.Claims(&template.Spec)...)
		for _, name := range Links(template.Annotations) {
			if i < len(of) && len(validation.IsDNS1123Subdomain(name)) == 0 { // `status` reports a name that is none
				all = append(all, Workload{Kind: "Deployment", Name: name}, Workload{Kind: "StatefulSet", Name: name})
			}
		}
		for _, t := range templates {
			prefixes = append(prefixes, t.Name+"-"+w.Name)
		}
	}
	pods, err := api.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, nil, fmt.Errorf("list the pods of namespace %s: %w", namespace, err)
	}
	owner := Checkpoint{Spec: Spec{Workloads: of}}
	for i := range pods.Items {
		pod := &pods.Items[i]
		if pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed && owner.Stops(pod) {
			named = append(named, health.Claims(&pod.Spec)...)
		}
	}
	return named, prefixes, nil
}

// templateOf returns the pod template and the claim templates of a workload. They are undefined after an error.
func templateOf(ctx context.Context, api kubernetes.Interface, namespace string, w Workload) (*corev1.PodTemplateSpec,
	[]corev1.PersistentVolumeClaim, error) {
	var get metav1.GetOptions
	switch w.Kind {
	case "Deployment":
		d, err := api.AppsV1().Deployments(namespace).Get(ctx, w.Name, get)
		return &d.Spec.Template, nil, err
	case "StatefulSet":
		s, err := api.AppsV1().StatefulSets(namespace).Get(ctx, w.Name, get)
		return &s.Spec.Template, s.Spec.VolumeClaimTemplates, err
	case "DaemonSet":
		d, err := api.AppsV1().DaemonSets(namespace).Get(ctx, w.Name, get)
		return &d.Spec.Template, nil, err
	case "Job":
		j, err := api.BatchV1().Jobs(namespace).Get(ctx, w.Name, get)
		return &j.Spec.Template, nil, err
	case "CronJob":
		c, err := api.BatchV1().CronJobs(namespace).Get(ctx, w.Name, get)
		return &c.Spec.JobTemplate.Spec.Template, nil, err
	}
	return nil, nil, fmt.Errorf("a Checkpoint covers no workloads of the kind %s", w.Kind)
}

// numbered tells whether a name is a prefix, a dash and a number.
func numbered(name, prefix string) bool {
	number, cut := strings.CutPrefix(name, prefix+"-")
	_, err := strconv.ParseUint(number, 10, 64)
	return cut && err == nil
}

// scheduledBy tells whether a Job is named as a CronJob names its own: with the minutes since 1970, in eight digits.
func scheduledBy(job, cronJob string) bool {
	return numbered(job, cronJob) && len(job) == len(cronJob)+len("-12345678")
}
