package admission

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/core/helper"
	"k8s.io/utils/ptr"
)

const (
	// poolQuotaName refuses a claim that names a pool by an annotation or a VolumeAttributesClass, and so gets
	// around the quota on the StorageClass of that pool.
	// Administrators are exempt: a restore has to bring a claim back as it was.
	poolQuotaName = "PoolQuota"
	// preferredPoolKey is volume.PreferredPoolAnnotation.
	preferredPoolKey = "rookery.io/preferred-pool"
	// ofStorageClass stands between a class and a resource in the names of a quota.
	ofStorageClass = ".storageclass.storage.k8s.io/"
)

// poolQuota asks the API instead of informers: few claims name a pool.
type poolQuota struct {
	*admission.Handler
	client kubernetes.Interface
}

// Validate implements admission.ValidationInterface.
func (p poolQuota) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	claim, _ := a.GetObject().(*core.PersistentVolumeClaim)
	old, _ := a.GetOldObject().(*core.PersistentVolumeClaim)
	if claim == nil || slices.Contains(a.GetUserInfo().GetGroups(), user.SystemPrivilegedGroup) {
		return nil
	}
	for _, key := range []string{poolKey, preferredPoolKey} {
		if pool := claim.Annotations[key]; old == nil || old.Annotations[key] != pool {
			if err := p.check(ctx, a, claim, pool, "the annotation "+key); err != nil {
				return err
			}
		}
	}
	name := ptr.Deref(claim.Spec.VolumeAttributesClassName, "")
	if name == "" || old != nil && ptr.Deref(old.Spec.VolumeAttributesClassName, "") == name {
		return nil
	}
	class, err := p.client.StorageV1().VolumeAttributesClasses().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return p.checkMissing(ctx, a, name)
	} else if err != nil {
		return fmt.Errorf("get the VolumeAttributesClass %s: %w", name, err)
	}
	return p.check(ctx, a, claim, class.Parameters["pool"], "the VolumeAttributesClass "+name)
}

// check refuses a pool whose quota would not count the claim. means is what names the pool, which may be empty.
func (p poolQuota) check(ctx context.Context, a admission.Attributes, claim *core.PersistentVolumeClaim, pool, means string) error {
	if pool == "" {
		return nil
	}
	limited, err := p.limitedClasses(ctx, a.GetNamespace())
	classes := limited[pool]
	if err != nil || len(classes) == 0 || slices.Contains(classes, helper.GetPersistentVolumeClaimClass(claim)) {
		return err
	}
	return admission.NewForbidden(a, fmt.Errorf("a ResourceQuota limits this namespace's use of the pool %s: "+
		"give the claim the StorageClass %s instead of %s", pool, strings.Join(classes, " or "), means))
}

// checkMissing refuses a VolumeAttributesClass that does not exist, if it could come to name a pool with a quota.
func (p poolQuota) checkMissing(ctx context.Context, a admission.Attributes, name string) error {
	limited, err := p.limitedClasses(ctx, a.GetNamespace())
	if err != nil || len(limited) == 0 {
		return err
	}
	return admission.NewForbidden(a, fmt.Errorf("there is no VolumeAttributesClass %s, and a ResourceQuota limits "+
		"this namespace's use of pools: have an administrator create the class first", name))
}

// limitedClasses are, by pool, the StorageClasses that a quota of the namespace names.
func (p poolQuota) limitedClasses(ctx context.Context, namespace string) (map[string][]string, error) {
	quotas, err := p.client.CoreV1().ResourceQuotas(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list resource quotas: %w", err)
	}
	limited := map[string]bool{}
	for _, quota := range quotas.Items {
		for name := range quota.Spec.Hard {
			if class, _, is := strings.Cut(string(name), ofStorageClass); is {
				limited[class] = true
			}
		}
	}
	classes, err := p.client.StorageV1().StorageClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list storage classes: %w", err)
	}
	names := map[string][]string{}
	for _, class := range classes.Items {
		if pool := class.Parameters["pool"]; pool != "" && limited[class.Name] {
			names[pool] = append(names[pool], class.Name)
		}
	}
	return names, nil
}
