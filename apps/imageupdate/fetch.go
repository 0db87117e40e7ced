package imageupdate

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/apps/prefetch"
)

// Fetcher returns the function by which the controllers get the images of a pod before they stop its predecessor. The
// peers keep them until the workload has others.
func (u *Updater) Fetcher(site prefetch.Peers) func(ctx context.Context, workload string, pod *corev1.Pod) error {
	return func(ctx context.Context, workload string, pod *corev1.Pod) error {
		clients, err := u.cfg.Clients()
		if err != nil {
			return fmt.Errorf("make a client: %w", err)
		}
		coming := prefetch.Pod{Namespace: pod.Namespace, Spec: pod.Spec}
		nodes, err := prepare(ctx, clients, &coming, pod)
		if err != nil {
			return err
		}
		keep := facts.Keep{For: "update of " + workload, Revision: revisionOf(&pod.ObjectMeta)}
		return prefetch.Images(ctx, site, nodes, keep, []prefetch.Pod{coming})
	}
}

// prepare gives a pod to come the logins of a pod's imagePullSecrets, and returns the nodes that may get its images.
func prepare(ctx context.Context, clients Clients, coming *prefetch.Pod, pod *corev1.Pod) (nodes []*corev1.Node, _ error) {
	secrets, err := pullSecrets(ctx, clients.Typed, pod)
	if err != nil {
		return nil, err
	}
	for _, s := range secrets {
		if old := s.Data[corev1.DockerConfigKey]; s.Type == corev1.SecretTypeDockercfg {
			coming.Logins = append(coming.Logins, fmt.Appendf(nil, `{"auths":%s}`, old))
		} else {
			coming.Logins = append(coming.Logins, s.Data[corev1.DockerConfigJsonKey])
		}
	}
	list, err := clients.Typed.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the peers: %w", err)
	}
	for i := range list.Items {
		nodes = append(nodes, &list.Items[i])
	}
	return nodes, nil
}
