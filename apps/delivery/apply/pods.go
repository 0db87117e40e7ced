package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// Pod is a pod template, with what is needed to pull its images.
type Pod struct {
	Namespace string
	// Spec has the imagePullSecrets of its ServiceAccount, unless it names its own.
	Spec corev1.PodSpec
	// Logins are the .dockerconfigjson of its pull Secrets, from the revision or else from the cluster.
	Logins [][]byte
}

func isWorkload(item delivery.Item) bool {
	return slices.Contains([]string{kindDeployment, kindStatefulSet, kindDaemonSet, kindJob, kindCronJob},
		groupKind(item).String())
}

// podTemplateOf is nil for a kind that makes no pods.
func podTemplateOf(o *object) map[string]any {
	var path []string
	switch kindOf(o) {
	case kindPod:
		return o.Object
	case kindCronJob:
		path = []string{"spec", "jobTemplate", "spec", "template"}
	case kindDeployment, kindStatefulSet, kindDaemonSet, kindJob, "ReplicaSet.apps", "ReplicationController":
		path = []string{"spec", "template"}
	default:
		return nil
	}
	template, _ := field(o, path...).(map[string]any)
	return template
}

// podSpecOf is nil for a kind that makes no pods.
func podSpecOf(o *object) map[string]any {
	spec, _ := podTemplateOf(o)["spec"].(map[string]any)
	return spec
}

// addWorkloads adds the workloads and the pods among objects to a preview. Each pod also gets login, unless it is nil.
func (h *rehearsal) addWorkloads(ctx context.Context, preview *Preview, objects []*object, login []byte) error {
	for _, o := range objects {
		if isWorkload(itemOf(o)) && o.GetName() != "" {
			preview.Workloads = append(preview.Workloads, itemOf(o))
		}
		if fields := podSpecOf(o); fields != nil {
			pod, err := h.pod(ctx, o.GetNamespace(), fields)
			if err != nil {
				return h.about(itemOf(o), err)
			}
			if login != nil {
				pod.Logins = append(pod.Logins, login)
			}
			preview.Pods = append(preview.Pods, pod)
			for _, v := range pod.Spec.Volumes {
				if claim := v.PersistentVolumeClaim; claim != nil && isWorkload(itemOf(o)) {
					preview.Claims = append(preview.Claims, newItem(kindClaim, o.GetNamespace(), claim.ClaimName))
				}
			}
		}
	}
	return nil
}

// tryPod fails if Pod Security will refuse the pods of a workload, of which the workload's own dry run only warns.
// Other refusals, such as a quota's, may end when the revision is applied.
func (h *rehearsal) tryPod(ctx context.Context, workload *object) error {
	const enforce = "pod-security.kubernetes.io/enforce"
	fields, namespace := podSpecOf(workload), newItem(kindNamespace, "", workload.GetNamespace())
	if fields == nil || kindOf(workload) == kindPod {
		return nil
	}
	live, err := h.get(ctx, namespace)
	if apierrors.IsForbidden(err) {
		return nil
	} else if live == nil || live.GetLabels()[enforce] == "" {
		return err
	} else if next := h.declared[namespace]; next != nil && next.GetLabels()[enforce] != live.GetLabels()[enforce] {
		return nil
	}
	spec, err := typed[corev1.PodSpec](fields)
	if err != nil {
		return fmt.Errorf("read its pod template: %w", err)
	}
	spec.ServiceAccountName, spec.DeprecatedServiceAccount, spec.PriorityClassName = "", "", "" // they may be new
	templates, _ := field(workload, "spec", "volumeClaimTemplates").([]any)
	for _, template := range templates {
		claim, _ := template.(map[string]any)
		spec.Volumes = append(spec.Volumes, corev1.Volume{Name: text(&object{Object: claim}, "metadata", "name")})
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{GenerateName: workload.GetName() + "-"}, Spec: *spec}
	_, err = h.api.CoreV1().Pods(namespace.Name).Create(ctx, pod, metav1.CreateOptions{DryRun: dryRunAll()})
	if !apierrors.IsForbidden(err) {
		return nil
	} else if _, why, is := strings.Cut(err.Error(), "violates PodSecurity"); is { // only the message says so
		return fmt.Errorf("its pods would violate PodSecurity%s", why)
	}
	return nil
}

func (h *rehearsal) pod(ctx context.Context, namespace string, fields map[string]any) (Pod, error) {
	spec, err := typed[corev1.PodSpec](fields)
	if err != nil {
		return Pod{}, fmt.Errorf("read its pod template: %w", err)
	}
	if len(spec.ImagePullSecrets) == 0 {
		name := spec.ServiceAccountName
		if name == "" {
			name = "default"
		}
		account, err := future[corev1.ServiceAccount](ctx, h, newItem(kindAccount, namespace, name))
		if err != nil {
			return Pod{}, err
		}
		spec.ImagePullSecrets = account.ImagePullSecrets
	}
	pod := Pod{Namespace: namespace, Spec: *spec}
	for _, ref := range spec.ImagePullSecrets {
		secret, err := future[corev1.Secret](ctx, h, newItem(kindSecret, namespace, ref.Name))
		if err != nil {
			return Pod{}, err
		}
		if login := secret.Data[corev1.DockerConfigJsonKey]; login != nil {
			pod.Logins = append(pod.Logins, login)
		} else if auths := secret.Data[corev1.DockerConfigKey]; auths != nil {
			pod.Logins = append(pod.Logins, fmt.Appendf(nil, `{"auths":%s}`, auths))
		}
	}
	return pod, nil
}

// future is an object as the revision has it, or else the cluster. It is empty if there is none that the account may read.
func future[T any](ctx context.Context, h *rehearsal, item delivery.Item) (_ *T, err error) {
	o := h.declared[item]
	if o == nil && item.Name != "" {
		if o, err = h.get(ctx, item); err != nil && !apierrors.IsForbidden(err) {
			return nil, h.about(item, err)
		}
	}
	if o == nil {
		return new(T), nil
	}
	t, err := typed[T](o.Object)
	return t, h.about(item, err)
}
