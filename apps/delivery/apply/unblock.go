package apply

import (
	"context"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/health"
)

// unblockAll calls unblock for the StatefulSets among objects, once their controller has seen them.
func (p *pass) unblockAll(ctx context.Context, objects []*object) error {
	return each(filter(objects, func(o *object) bool { return kindOf(o) == kindStatefulSet }), func(_ int, o *object) error {
		return p.about(itemOf(o), until(ctx, driftPatience, func() (bool, error) {
			live, err := p.get(ctx, itemOf(o))
			switch {
			case live == nil || ownerOf(live) != p.source.Owner():
				return true, err
			case live.GetGeneration() == 1: // it has had no other template
				return true, nil
			case !isObserved(live):
				return false, nil
			}
			return true, p.unblock(ctx, live)
		}))
	})
}

// unblock deletes the pods of a StatefulSet that have another template and are not ready. Its controller waits for
// them to become ready before it replaces them, which those of a broken template never do.
func (p *pass) unblock(ctx context.Context, live *object) error {
	if kindOf(live) != kindStatefulSet || text(live, "spec", "updateStrategy", "type") == "OnDelete" ||
		condition(live, health.UpdateHeld) != nil { // which wants its previous pods
		return nil
	}
	_, pods, err := p.podsOf(ctx, live)
	if err != nil {
		return err
	}
	partition, _ := field(live, "spec", "updateStrategy", "rollingUpdate", "partition").(int64)
	start, _ := field(live, "spec", "ordinals", "start").(int64)
	for _, pod := range pods {
		ordinal, _ := strconv.ParseInt(pod.Labels[appsv1.PodIndexLabel], 10, 64)
		if health.Ready(pod) || ordinal-start < partition {
			continue
		}
		resource, err := p.resource(newItem(kindPod, pod.Namespace, pod.Name))
		if err == nil {
			err = deleteObject(ctx, resource, pod, metav1.DeletePropagationBackground)
		}
		if err != nil {
			return err
		}
		p.cfg.Log.Info("replaced a pod that held up its StatefulSet", "pod", pod.Namespace+"/"+pod.Name)
	}
	return nil
}
