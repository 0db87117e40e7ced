package survey

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/compose"
)

func (s *Survey) readGrants(ctx context.Context, api kubernetes.Interface) error {
	bindings, err := api.RbacV1().ClusterRoleBindings().List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("list the ClusterRoleBindings: %w", err)
	}
	for _, b := range bindings.Items {
		for _, to := range b.Subjects {
			if b.RoleRef.Name == carried.SocketRole && to.Kind == rbacv1.ServiceAccountKind {
				s.Site.Granted = append(s.Site.Granted, to.Namespace+":"+to.Name)
			}
		}
	}
	return nil
}

// readNeighbours reads workloads and not pods, so that a Traefik counts also while it is stopped.
func (s *Survey) readNeighbours(ctx context.Context, api kubernetes.Interface) error {
	others := metav1.ListOptions{
		LabelSelector: compose.ProjectLabel, FieldSelector: "metadata.namespace!=" + s.options.Namespace,
	}
	deployments, err := api.AppsV1().Deployments("").List(ctx, others)
	daemonSets, err2 := api.AppsV1().DaemonSets("").List(ctx, others)
	if err = cmp.Or(err, err2); apierrors.IsForbidden(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("list the workloads of other projects: %w", err)
	}
	for _, w := range deployments.Items {
		w.Spec.Template.Namespace = w.Namespace
		s.Site.Neighbours = append(s.Site.Neighbours, w.Spec.Template)
	}
	for _, w := range daemonSets.Items {
		w.Spec.Template.Namespace = w.Namespace
		s.Site.Neighbours = append(s.Site.Neighbours, w.Spec.Template)
	}
	return nil
}

// usesTraefik tells whether a project has its labels, or may have its image.
func usesTraefik(project *types.Project) bool {
	for _, service := range project.AllServices() {
		if strings.Contains(service.Image, "traefik") {
			return true
		}
		for label := range service.Labels {
			if strings.HasPrefix(strings.ToLower(label), "traefik.") {
				return true
			}
		}
	}
	return false
}
