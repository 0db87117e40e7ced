package run

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/apps/delivery/apply"
	"github.com/rundigitalplatform/rookery/apps/prefetch"
)

// prepullConfig says whom to ask, and for what.
type prepullConfig struct {
	// REST is the program's own identity, which may list Nodes and have peers pull. Its timeout is not used.
	REST *rest.Config
	// Owner names the Source. The images are not garbage-collected for 35 days, or until it has another Revision.
	Owner, Revision string
}

// prepull gets a revision's images to the site before anything changes. It returns when the pods could start without a
// registry. It is cheap if the site has the images already.
func prepull(ctx context.Context, cfg prepullConfig, pods []apply.Pod) error {
	if len(pods) == 0 {
		return nil
	}
	patient := rest.CopyConfig(cfg.REST)
	patient.Timeout = 0
	client, err := rest.HTTPClientFor(patient)
	if err != nil {
		return err
	}
	core, err := corev1client.NewForConfigAndClient(patient, client)
	if err != nil {
		return err
	}
	list, err := core.Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list the peers: %w", err)
	}
	var nodes []*corev1.Node
	for i := range list.Items {
		nodes = append(nodes, &list.Items[i])
	}
	var coming []prefetch.Pod
	for _, pod := range pods {
		coming = append(coming, prefetch.Pod{Namespace: pod.Namespace, Spec: pod.Spec, Logins: pod.Logins})
	}
	keep := facts.Keep{For: "source " + cfg.Owner, Revision: cfg.Revision}
	return prefetch.Images(ctx, &facts.Client{Base: patient.Host, HTTP: client}, nodes, keep, coming)
}
