package request

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/localfiles"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/internal/pointers"
)

// Facts lists the objects that [rebalance.Plan] needs.
func Facts(ctx context.Context, client kubernetes.Interface) (rebalance.Facts, error) {
	core, apps, all := client.CoreV1(), client.AppsV1(), metav1.ListOptions{}
	nodes, err1 := core.Nodes().List(ctx, all)
	pods, err2 := core.Pods("").List(ctx, all)
	claims, err3 := core.PersistentVolumeClaims("").List(ctx, all)
	volumes, err4 := core.PersistentVolumes().List(ctx, all)
	deployments, err5 := apps.Deployments("").List(ctx, all)
	sets, err6 := apps.ReplicaSets("").List(ctx, all)
	stateful, err7 := apps.StatefulSets("").List(ctx, all)
	autoscalers, err8 := client.AutoscalingV2().HorizontalPodAutoscalers("").List(ctx, all)
	budgets, err9 := client.PolicyV1().PodDisruptionBudgets("").List(ctx, all)
	if err := errors.Join(err1, err2, err3, err4, err5, err6, err7, err8, err9); err != nil {
		return rebalance.Facts{}, fmt.Errorf("read the cluster's workloads: %w", err)
	}
	return rebalance.Facts{
		Written: func(pod *corev1.Pod) (string, error) { return localfiles.Written(ctx, client, pod) },

		Nodes: pointers.To(nodes.Items), Pods: pointers.To(pods.Items),
		Claims: pointers.To(claims.Items), Volumes: pointers.To(volumes.Items),
		Deployments: pointers.To(deployments.Items), ReplicaSets: pointers.To(sets.Items),
		StatefulSets: pointers.To(stateful.Items),
		Autoscalers:  pointers.To(autoscalers.Items), Budgets: pointers.To(budgets.Items),
	}, nil
}
