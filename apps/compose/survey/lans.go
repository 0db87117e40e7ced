package survey

import (
	"cmp"
	"context"
	"fmt"

	"github.com/compose-spec/compose-go/v2/types"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// mayUseLAN tells whether one of a project's networks can be on a LAN.
func mayUseLAN(project *types.Project) bool {
	for _, config := range project.Networks {
		if bool(config.External) || config.Driver == "macvlan" || config.Driver == "ipvlan" {
			return true
		}
	}
	return false
}

// readLANs reads workloads and not pods, so that an address stays taken while its pod is replaced. It leaves out those
// that Pod Security gives no pods: anybody may write these, and they would define an administrator's external network.
func (s *Survey) readLANs(ctx context.Context, api kubernetes.Interface) error {
	deployments, err := api.AppsV1().Deployments("").List(ctx, metav1.ListOptions{})
	jobs, err2 := api.BatchV1().Jobs("").List(ctx, metav1.ListOptions{})
	namespaces, err3 := api.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
	if err = cmp.Or(err, err2, err3); apierrors.IsForbidden(err) || apierrors.IsNotFound(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("list the workloads that have addresses on the LAN: %w", err)
	}
	s.Site.LANs = map[string][]podoptions.LAN{}
	levels := map[string]string{}
	for _, namespace := range namespaces.Items {
		levels[namespace.Name] = namespace.Labels[podoptions.EnforceLabel]
	}
	add := func(w, template metav1.ObjectMeta) {
		lans := podoptions.LANs(template.Annotations)
		options := podoptions.Options{Sandbox: podoptions.Sandbox{LANs: lans}}
		if len(lans) > 0 && options.CheckLevel(levels[w.Namespace]) == nil {
			s.Site.LANs[w.Namespace+"/"+w.Name] = lans
		}
	}
	for _, w := range deployments.Items {
		add(w.ObjectMeta, w.Spec.Template.ObjectMeta)
	}
	for _, w := range jobs.Items {
		add(w.ObjectMeta, w.Spec.Template.ObjectMeta)
	}
	return nil
}
