package controller

import (
	"context"
	"fmt"
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	workloadhealth "github.com/rundigitalplatform/rookery/api/health"
)

// workload is a Deployment, StatefulSet or DaemonSet.
type workload struct{ workloadhealth.Workload }

func templated(obj any) (workload, bool) {
	w := workloadhealth.WorkloadOf(obj)
	return workload{w}, w.Kind == "Deployment" || w.Kind == "StatefulSet" || w.Kind == "DaemonSet"
}

func (w workload) String() string { return w.Kind + " " + w.GetNamespace() + "/" + w.GetName() }

func (w workload) patch(ctx context.Context, api kubernetes.Interface, how types.PatchType, patch []byte, manager string) error {
	resource := map[string]string{"Deployment": "deployments", "StatefulSet": "statefulsets", "DaemonSet": "daemonsets"}[w.Kind]
	return api.AppsV1().RESTClient().Patch(how).Namespace(w.GetNamespace()).Resource(resource).Name(w.GetName()).
		Param("fieldManager", manager).Body(patch).Do(ctx).Error()
}

// tell records an event of the workload. One that cannot be written is only logged.
func (w workload) tell(ctx context.Context, api kubernetes.Interface, log *slog.Logger, kind, reason, format string, args ...any) {
	now := metav1.Now()
	event := &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{GenerateName: string(w.GetUID()) + "-"},
		InvolvedObject: corev1.ObjectReference{
			APIVersion: "apps/v1", Kind: w.Kind, Namespace: w.GetNamespace(), Name: w.GetName(), UID: w.GetUID(),
		},
		Type: kind, Reason: reason, Message: fmt.Sprintf(format, args...), Source: corev1.EventSource{Component: "rollout"},
		FirstTimestamp: now, LastTimestamp: now, Count: 1,
	}
	if _, err := api.CoreV1().Events(w.GetNamespace()).Create(ctx, event, metav1.CreateOptions{}); err != nil {
		log.Warn("event could not be written", "workload", w.String(), "reason", reason, "message", event.Message, "err", err)
	}
}
