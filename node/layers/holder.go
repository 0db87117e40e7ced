package layers

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Labels of a holder, beside those that name its pod and container.
const (
	labelWorkload     = "io.rookery.workload"      // KIND/NAME
	labelNamespaceUID = "io.rookery.namespace-uid" // see [Keeper.Label]
	// How the layer's last run has ended, if that is known.
	labelRun, labelExitCode, labelFinished = "io.rookery.run", "io.rookery.exit-code", "io.rookery.finished"
)

// Label records in the spec of a container whose it is. By the time its layer is held, the namespace may have been
// deleted, and its name given to other users.
func (k *Keeper) Label(pod *v1.Pod, c *runtime.ContainerSpec) {
	c.Labels[labelNamespaceUID] = k.uidOf(pod.Namespace)
}

func (k *Keeper) holderLabels(pod *v1.Pod, c runtime.Container) map[string]string {
	labels := map[string]string{
		spec.LabelPodNamespace: pod.Namespace, labelWorkload: workloadOf(pod), spec.LabelPodUID: string(pod.UID),
		spec.LabelContainer: c.Labels[spec.LabelContainer], spec.LabelAttempt: c.Labels[spec.LabelAttempt],
		labelRun: c.ID, labelExitCode: "", labelFinished: "", // never the image's
		labelNamespaceUID: cmp.Or(c.Labels[labelNamespaceUID], k.uidOf(pod.Namespace)), // earlier versions set none
	}
	if c.State == runtime.Exited {
		labels[labelExitCode], labels[labelFinished] = strconv.Itoa(c.ExitCode), c.Finished.Format(time.RFC3339)
	}
	return labels
}

// uidOf is empty if the namespace is not known.
func (k *Keeper) uidOf(namespace string) string {
	found, err := k.Namespaces.Get(namespace)
	if err != nil { // a cache can only lack it
		return ""
	}
	return string(found.UID)
}

// isIn tells whether a holder was made in a namespace, and not in a deleted one of that name, which had other users.
func (k *Keeper) isIn(namespace string, holder runtime.Container) bool {
	then, now := holder.Labels[labelNamespaceUID], k.uidOf(namespace)
	return holder.Labels[spec.LabelPodNamespace] == namespace && (then == now || then == "" || now == "")
}

// Holder returns the one that has the newest layer of a pod's container; false if there is none.
func (k *Keeper) Holder(ctx context.Context, namespace string, pod types.UID, container string) (runtime.Container, bool, error) {
	if k.Engine == nil {
		return runtime.Container{}, false, nil
	}
	holders, err := k.Engine.Holders(ctx)
	holders = slices.DeleteFunc(holders, func(c runtime.Container) bool {
		return !k.isIn(namespace, c) || podOf(c) != pod || c.Labels[spec.LabelContainer] != container
	})
	if len(holders) == 0 {
		return runtime.Container{}, false, err
	}
	return newestFirst(holders)[0], true, nil
}

// EndOf tells how the last run of a holder's layer has ended. It is the zero value if the holder does not say.
func EndOf(holder runtime.Container) keptlayers.End {
	code, codeErr := strconv.Atoi(holder.Labels[labelExitCode])
	finished, timeErr := time.Parse(time.RFC3339, holder.Labels[labelFinished])
	if codeErr != nil || timeErr != nil {
		return keptlayers.End{}
	}
	return keptlayers.End{ID: holder.Labels[labelRun], ExitCode: code, Finished: finished}
}
