package apply

import (
	"context"
	"fmt"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
)

// editedByAnnotation of a release's Secret names who has written it without being an administrator. Admission sets it.
const editedByAnnotation = "rookery.io/edited-by"

// uneditedSecrets keeps from Helm the revisions that a tenant has written. Their manifests and hooks would be applied
// with the Source's rights. Whoever writes in the Source's own namespace has those already.
type uneditedSecrets struct {
	corev1.SecretInterface
	home string // the Source's namespace
}

func (u uneditedSecrets) check(secret *v1.Secret) error {
	editor := secret.Annotations[editedByAnnotation]
	if editor == "" || secret.Namespace == u.home || strings.HasPrefix(editor, "system:serviceaccount:"+u.home+":") {
		return nil
	}
	return fmt.Errorf("%q, who is no administrator, has written the Secret %s: delete it, or check it with `helm get all` "+
		"and run `rookery -n %s annotate secret %[2]s %[4]s-`", editor, secret.Name, secret.Namespace, editedByAnnotation)
}

func (u uneditedSecrets) Get(ctx context.Context, name string, o metav1.GetOptions) (*v1.Secret, error) {
	secret, err := u.SecretInterface.Get(ctx, name, o)
	if err != nil {
		return nil, err
	}
	return secret, u.check(secret)
}

func (u uneditedSecrets) List(ctx context.Context, o metav1.ListOptions) (*v1.SecretList, error) {
	list, err := u.SecretInterface.List(ctx, o)
	for i := 0; err == nil && i < len(list.Items); i++ {
		err = u.check(&list.Items[i])
	}
	return list, err
}
