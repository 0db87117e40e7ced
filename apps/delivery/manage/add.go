package manage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"

	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
)

// ownName is that of the ServiceAccount, binding and Secret that Add makes for a Source.
func ownName(source *delivery.Source) string { return "source-" + source.Name }

// VariablesName is that of the Secret with a Source's secret variables.
func VariablesName(source *delivery.Source) string { return ownName(source) + ".variables" }

// AddVariables stores the secret variables, if any, of a Source that is about to be added, and names them in its spec.
func (c *Client) AddVariables(ctx context.Context, source *delivery.Source, variables map[string][]byte) error {
	if len(variables) == 0 {
		return nil
	}
	if err := c.addNamespace(ctx, source.Namespace); err != nil {
		return err
	}
	source.Spec.VariablesFrom = append(source.Spec.VariablesFrom, delivery.VariablesFrom{Secret: VariablesName(source)})
	return c.addSecret(ctx, source, VariablesName(source), variables)
}

// Add creates a Source, and reads it back. If it names no ServiceAccount it gets one, with all rights in
// delivery.SiteNamespace, and elsewhere with the role admin of its namespace. That namespace is created if need be.
// If secret has data, the Source gets a Secret with it.
func (c *Client) Add(ctx context.Context, source *delivery.Source, secret map[string][]byte) error {
	ownAccount := source.Spec.ServiceAccountName == ""
	if ownAccount {
		source.Spec.ServiceAccountName = ownName(source)
	}
	if len(secret) > 0 {
		source.Spec.SecretName = ownName(source)
	}
	if err := source.Validate().ToAggregate(); err != nil {
		return err
	}
	if _, err := c.Get(ctx, source.Namespace, source.Name); err == nil {
		return apierrors.NewAlreadyExists(delivery.Resource().GroupResource(), source.Name)
	} else if !apierrors.IsNotFound(err) {
		return err
	}
	// The Source comes last: it is followed at once, and an interrupted Add can be repeated.
	err := c.addNamespace(ctx, source.Namespace)
	if err == nil && ownAccount {
		err = c.addAccount(ctx, source)
	} else if err == nil {
		err = c.CheckAccount(ctx, source)
	}
	if err == nil && len(secret) > 0 {
		err = c.addSecret(ctx, source, ownName(source), secret)
	}
	if err != nil {
		return err
	}
	obj, err := encode(source)
	if err != nil {
		return err
	}
	created, err := decode(c.sources.Namespace(source.Namespace).Create(ctx, obj, metav1.CreateOptions{}))
	if err == nil {
		*source = *created
	}
	return err
}

func (c *Client) addNamespace(ctx context.Context, name string) error {
	namespaces := c.api.CoreV1().Namespaces()
	if _, err := namespaces.Get(ctx, name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		return nil // it exists, or this user may not know
	}
	_, err := namespaces.Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	return err
}

// AllowPorts adds to the ports that a namespace may publish, and creates it if need be. The list is as for
// [published.ParseAllowance]; an empty one does nothing. The API refuses this to all but administrators.
func (c *Client) AllowPorts(ctx context.Context, name, list string) error {
	ports, err := published.ParseAllowance(list)
	if len(ports) == 0 {
		return err
	} else if name == delivery.SiteNamespace {
		return errors.New("ports are allowed for one namespace, and this Source is the whole site's: leave them out")
	}
	if err := c.addNamespace(ctx, name); err != nil {
		return err
	}
	err = retry.RetryOnConflict(retry.DefaultRetry, func() error {
		namespace, err := c.api.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		had, err := published.ParseAllowance(namespace.Annotations[published.AllowAnnotation])
		if more := had.Lacks(ports); err == nil && len(more) > 0 {
			metav1.SetMetaDataAnnotation(&namespace.ObjectMeta, published.AllowAnnotation, append(had, more...).String())
			_, err = c.api.CoreV1().Namespaces().Update(ctx, namespace, metav1.UpdateOptions{})
		}
		return err
	})
	if apierrors.IsForbidden(err) {
		return fmt.Errorf("ask an administrator to allow %s in the namespace %s: %w", ports, name, err)
	} else if err != nil {
		return fmt.Errorf("add %s to the annotation %s of the namespace %s: %w", ports, published.AllowAnnotation, name, err)
	}
	return nil
}

// madeByAdd is the metadata of what Add makes. Remove deletes only what has its label.
func madeByAdd(source *delivery.Source) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: ownName(source), Labels: map[string]string{managedBy: manager}}
}

const managedBy, manager = "app.kubernetes.io/managed-by", confinement.SourceManager

func (c *Client) addAccount(ctx context.Context, source *delivery.Source) error {
	meta, create := madeByAdd(source), metav1.CreateOptions{}
	_, err := c.api.CoreV1().ServiceAccounts(source.Namespace).Create(ctx, &corev1.ServiceAccount{ObjectMeta: meta}, create)
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("create the source's ServiceAccount: %w", err)
	}
	subjects := []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: source.Namespace, Name: meta.Name}}
	role := rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "admin"}
	if source.Namespace == delivery.SiteNamespace {
		role.Name = "cluster-admin"
		binding := &rbacv1.ClusterRoleBinding{ObjectMeta: meta, Subjects: subjects, RoleRef: role}
		_, err = c.api.RbacV1().ClusterRoleBindings().Create(ctx, binding, create)
	} else {
		binding := &rbacv1.RoleBinding{ObjectMeta: meta, Subjects: subjects, RoleRef: role}
		_, err = c.api.RbacV1().RoleBindings(source.Namespace).Create(ctx, binding, create)
	}
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("give the source's ServiceAccount the role %s: %w", role.Name, err)
	}
	return nil
}

func (c *Client) addSecret(ctx context.Context, source *delivery.Source, name string, data map[string][]byte) error {
	secrets, secret := c.api.CoreV1().Secrets(source.Namespace), &corev1.Secret{ObjectMeta: madeByAdd(source), Data: data}
	secret.Name = name
	existing, err := secrets.Get(ctx, secret.Name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		_, err = secrets.Create(ctx, secret, metav1.CreateOptions{})
	case err == nil && existing.Labels[managedBy] != manager:
		return fmt.Errorf("the Secret %s/%s exists: name it with --secret, or delete it", source.Namespace, secret.Name)
	case err == nil: // of an Add that was interrupted
		_, err = secrets.Update(ctx, secret, metav1.UpdateOptions{})
	}
	return err
}

// Change gives a Source another spec, unless somebody else has changed that meanwhile, and adds data to its Secret.
func (c *Client) Change(ctx context.Context, source *delivery.Source, spec delivery.Spec, secret map[string][]byte) error {
	if len(secret) > 0 {
		if spec.SecretName != "" && spec.SecretName != ownName(source) {
			return fmt.Errorf("the source's logins are in the Secret %s/%s: change them there", source.Namespace, spec.SecretName)
		}
		had, err := c.Secret(ctx, source)
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
		all := map[string][]byte{}
		maps.Copy(all, had)
		maps.Copy(all, secret)
		if err := c.addSecret(ctx, source, ownName(source), all); err != nil {
			return err
		}
		spec.SecretName = ownName(source)
	}
	patch, err := json.Marshal([]map[string]any{ // the status changes all the time, so no resource version
		{"op": "test", "path": "/metadata/generation", "value": source.Generation},
		{"op": "replace", "path": "/spec", "value": spec},
	})
	if err != nil {
		return err
	}
	return c.patch(ctx, source, types.JSONPatchType, patch)
}

// ErrUndoing is why a Source is not removed in the middle of an undo.
var ErrUndoing = errors.New("remove it when that is done, or its pods would stay stopped")

// Remove deletes a Source and what Add has made for it. What the Source has applied stays.
func (c *Client) Remove(ctx context.Context, source *delivery.Source) error {
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		latest, err := c.Get(ctx, source.Namespace, source.Name)
		if err != nil {
			return err
		}
		if phase := plan.PhaseOf(latest.Status); phase == delivery.Restoring || phase == delivery.Reverting {
			_, message := plan.State(latest)
			return fmt.Errorf("the source is %s; %w", message, ErrUndoing)
		}
		unchanged := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: &latest.ResourceVersion}}
		return c.sources.Namespace(source.Namespace).Delete(ctx, source.Name, unchanged)
	})
	if err != nil {
		return err
	}
	ours := metav1.ListOptions{LabelSelector: managedBy + "=" + manager, FieldSelector: "metadata.name=" + ownName(source)}
	variables := metav1.ListOptions{LabelSelector: ours.LabelSelector, FieldSelector: "metadata.name=" + VariablesName(source)}
	bindings := c.api.RbacV1().RoleBindings(source.Namespace).DeleteCollection
	if source.Namespace == delivery.SiteNamespace {
		bindings = c.api.RbacV1().ClusterRoleBindings().DeleteCollection
	}
	return errors.Join(
		bindings(ctx, metav1.DeleteOptions{}, ours),
		c.api.CoreV1().ServiceAccounts(source.Namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, ours),
		c.api.CoreV1().Secrets(source.Namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, ours),
		c.api.CoreV1().Secrets(source.Namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, variables),
	)
}
