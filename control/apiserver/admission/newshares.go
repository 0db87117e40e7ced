package admission

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes"
	corev1conversion "k8s.io/kubernetes/pkg/apis/core/v1"

	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// newSharesName keeps the users of a confined namespace from bringing an inline NFS or SMB volume into it. The level
// baseline allows these, but the peer mounts them as root, and the share may hold everybody's claims. A NAS has many
// names for one directory, so no path is known to be safe. It judges who writes a template, and not the controller that
// makes the pods, so what exists keeps restarting.
const newSharesName = "NewShares"

type newShares struct {
	*admission.Handler
	client kubernetes.Interface
	authz  authorizer.Authorizer
}

// Validate implements admission.ValidationInterface.
func (p newShares) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	shares, err := sharesIn(a.GetObject())
	if err != nil || len(shares) == 0 || a.GetSubresource() != "" || p.isUnconfined(ctx, a) {
		return err
	}
	namespace, err := p.client.CoreV1().Namespaces().Get(ctx, a.GetNamespace(), metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("read the Pod Security level of namespace %s: %w", a.GetNamespace(), err)
	} else if confinement.Opened(namespace.Labels) {
		return nil
	}
	workloads, err := confinement.Workloads(ctx, p.client, namespace.Name)
	if err != nil {
		return err
	}
	for _, share := range shares {
		same := func(v corev1.Volume) bool {
			return apiequality.Semantic.DeepEqual(withoutLogin(v), withoutLogin(share))
		}
		has := func(w confinement.Workload) bool { return slices.ContainsFunc(w.Template.Spec.Volumes, same) }
		if !slices.ContainsFunc(workloads, has) {
			return admission.NewForbidden(a, fmt.Errorf("volume %q: only an administrator may add an NFS or SMB share "+
				"to a confined namespace: use a claim, or ask one to deploy this once", share.Name))
		}
	}
	return nil
}

// withoutLogin leaves out an SMB volume's Secret, whose name Compose changes with the password.
func withoutLogin(v corev1.Volume) *corev1.VolumeSource {
	source := v.VolumeSource.DeepCopy()
	if source.CSI != nil {
		source.CSI.NodePublishSecretRef = nil
	}
	return source
}

// isUnconfined tells a controller, and one who could mount the share from kube-system anyway.
func (p newShares) isUnconfined(ctx context.Context, a admission.Attributes) bool {
	decision, _, _ := p.authz.Authorize(ctx, authorizer.AttributesRecord{ // an error means no
		User: a.GetUserInfo(), Verb: "create", APIGroup: a.GetResource().Group, Resource: a.GetResource().Resource,
		Namespace: metav1.NamespaceSystem, ResourceRequest: true,
	})
	return decision == authorizer.DecisionAllow || isController(a.GetUserInfo())
}

// sharesIn returns the inline NFS and SMB volumes of a pod or a template.
func sharesIn(obj runtime.Object) (all []corev1.Volume, _ error) {
	template, _ := podTemplateIn(obj)
	if template == nil {
		return nil, nil
	}
	for _, v := range template.Spec.Volumes {
		if v.NFS == nil && (v.CSI == nil || v.CSI.Driver != nas.SMB) {
			continue
		}
		var share corev1.Volume
		if err := corev1conversion.Convert_core_Volume_To_v1_Volume(&v, &share, nil); err != nil {
			return nil, fmt.Errorf("convert volume %q: %w", v.Name, err)
		}
		all = append(all, share)
	}
	return all, nil
}
