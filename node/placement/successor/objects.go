package successor

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/claimref"
)

// The kinds of a [Need].
const (
	kindSecret    = "Secret"
	kindConfigMap = "ConfigMap"
	kindClaim     = "PersistentVolumeClaim"
)

// Need is an object without which a pod does not start.
type Need struct {
	Kind, Namespace, Name string
	// Keys are those that a Secret or ConfigMap has to have.
	Keys []string
}

// Needs returns each object of a pod once. It leaves out optional ones, those of volumes that no container mounts, and
// imagePullSecrets, which an image may not need.
func Needs(pod *corev1.Pod) []Need {
	all, mounted := needs{namespace: pod.Namespace}, map[string]bool{}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		all.addEnvironment(c)
		for _, mount := range c.VolumeMounts {
			mounted[mount.Name] = true
		}
	}
	for _, v := range pod.Spec.Volumes {
		if ref := claimref.Named(&v); ref != "" {
			namespace, name := claimref.Split(ref, pod.Namespace)
			all.list = append(all.list, Need{Kind: kindClaim, Namespace: namespace, Name: name})
		} else if mounted[v.Name] {
			all.addVolume(v)
		}
	}
	return all.list
}

type needs struct {
	namespace string
	list      []Need
}

func (n *needs) add(kind, name string, optional *bool, items ...corev1.KeyToPath) {
	if ptr.Deref(optional, false) {
		return
	}
	i := slices.IndexFunc(n.list, func(need Need) bool { return need.Kind == kind && need.Name == name })
	if i < 0 {
		i, n.list = len(n.list), append(n.list, Need{Kind: kind, Namespace: n.namespace, Name: name})
	}
	for _, item := range items {
		n.list[i].Keys = append(n.list[i].Keys, item.Key)
	}
}

func (n *needs) addEnvironment(c corev1.Container) {
	for _, from := range c.EnvFrom {
		if ref := from.SecretRef; ref != nil {
			n.add(kindSecret, ref.Name, ref.Optional)
		}
		if ref := from.ConfigMapRef; ref != nil {
			n.add(kindConfigMap, ref.Name, ref.Optional)
		}
	}
	for _, variable := range c.Env {
		from := ptr.Deref(variable.ValueFrom, corev1.EnvVarSource{})
		if ref := from.SecretKeyRef; ref != nil {
			n.add(kindSecret, ref.Name, ref.Optional, corev1.KeyToPath{Key: ref.Key})
		}
		if ref := from.ConfigMapKeyRef; ref != nil {
			n.add(kindConfigMap, ref.Name, ref.Optional, corev1.KeyToPath{Key: ref.Key})
		}
	}
}

func (n *needs) addVolume(v corev1.Volume) {
	if s := v.Secret; s != nil {
		n.add(kindSecret, s.SecretName, s.Optional, s.Items...)
	}
	if c := v.ConfigMap; c != nil {
		n.add(kindConfigMap, c.Name, c.Optional, c.Items...)
	}
	for _, source := range ptr.Deref(v.Projected, corev1.ProjectedVolumeSource{}).Sources {
		if s := source.Secret; s != nil {
			n.add(kindSecret, s.Name, s.Optional, s.Items...)
		}
		if c := source.ConfigMap; c != nil {
			n.add(kindConfigMap, c.Name, c.Optional, c.Items...)
		}
	}
}

// Missing says which is the first of the needs that the API does not meet, or returns "". The error is of a request.
func Missing(ctx context.Context, api kubernetes.Interface, all []Need) (string, error) {
	for _, need := range all {
		switch lack, err := need.lack(ctx, api); {
		case apierrors.IsNotFound(err):
			return fmt.Sprintf("%s %s does not exist", need.Kind, need.Name), nil
		case err != nil:
			return "", fmt.Errorf("read %s %s: %w", need.Kind, need.Name, err)
		case lack != "":
			return fmt.Sprintf("%s %s %s", need.Kind, need.Name, lack), nil
		}
	}
	return "", nil
}

// lack says what an object that exists lacks. It reads after the object's name.
func (n Need) lack(ctx context.Context, api kubernetes.Interface) (string, error) {
	var has func(key string) bool
	switch core := api.CoreV1(); n.Kind {
	case kindClaim:
		claim, err := core.PersistentVolumeClaims(n.Namespace).Get(ctx, n.Name, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		return lackOfClass(ctx, api, claim)
	case kindSecret:
		secret, err := core.Secrets(n.Namespace).Get(ctx, n.Name, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		has = func(key string) bool { _, is := secret.Data[key]; return is }
	default:
		config, err := core.ConfigMaps(n.Namespace).Get(ctx, n.Name, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		has = func(key string) bool {
			_, text := config.Data[key]
			_, binary := config.BinaryData[key]
			return text || binary
		}
	}
	for _, key := range n.Keys {
		if !has(key) {
			return "has no key " + key, nil
		}
	}
	return "", nil
}

// lackOfClass is about a claim without a volume, which gets none from a StorageClass that does not exist.
func lackOfClass(ctx context.Context, api kubernetes.Interface, claim *corev1.PersistentVolumeClaim) (string, error) {
	class := ptr.Deref(claim.Spec.StorageClassName, "")
	if claim.Spec.VolumeName != "" || class == "" {
		return "", nil
	}
	_, err := api.StorageV1().StorageClasses().Get(ctx, class, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return "has no volume, and its StorageClass " + class + " does not exist", nil
	}
	return "", err
}
