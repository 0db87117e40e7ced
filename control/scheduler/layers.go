package scheduler

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	appslisters "k8s.io/client-go/listers/apps/v1"
	fwk "k8s.io/kube-scheduler/framework"

	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

const (
	layersName = "KeptLayers"
	// layersWeight is more than that of Kubernetes' plugins together, and less than destinationWeight.
	layersWeight = 20
)

// layers is the plugin that prefers the nodes on which a writable layer waits for a pod of a Deployment or a Job.
type layers struct{ deployments appslisters.DeploymentLister }

var _ fwk.ScorePlugin = layers{}

func newLayers(_ context.Context, _ runtime.Object, h fwk.Handle) (fwk.Plugin, error) {
	return layers{h.SharedInformerFactory().Apps().V1().Deployments().Lister()}, nil
}

// Name implements fwk.Plugin.
func (layers) Name() string { return layersName }

// Score implements fwk.ScorePlugin.
func (l layers) Score(_ context.Context, _ fwk.CycleState, pod *corev1.Pod, node fwk.NodeInfo) (int64, *fwk.Status) {
	kind, name := workloads.Of(pod)
	waiting := len(keptlayers.On(node.Node().Name, l.listing(pod)))
	if waiting == 0 {
		return 0, nil
	}
	for _, info := range node.GetPods() {
		other := info.GetPod()
		if k, n := workloads.Of(other); k == kind && n == name && other.Namespace == pod.Namespace && other.DeletionTimestamp == nil {
			waiting--
		}
	}
	if waiting > 0 {
		return fwk.MaxScore, nil
	}
	return 0, nil
}

// listing returns the annotations that list the layers for a pod, or nil.
func (l layers) listing(pod *corev1.Pod) map[string]string {
	switch kind, name := workloads.Of(pod); {
	case rerun.Applies(pod):
		return pod.Annotations
	case kind == "Deployment" && keptlayers.Inherits(pod):
		if deployment, err := l.deployments.Deployments(pod.Namespace).Get(name); err == nil { // a cache only fails to find it
			return deployment.Annotations
		}
	}
	return nil
}

// ScoreExtensions implements fwk.ScorePlugin.
func (layers) ScoreExtensions() fwk.ScoreExtensions { return nil }
