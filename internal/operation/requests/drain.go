package requests

import (
	"context"
	"errors"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/drain"
	"github.com/rundigitalplatform/rookery/internal/operation"
	"github.com/rundigitalplatform/rookery/internal/volume/claims"
)

func followDrain(ctx context.Context, w *watch, cancelled bool) (bool, error) {
	node, err := w.api.CoreV1().Nodes().Get(ctx, w.Name, metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	asked, err := drain.RequestOf(node)
	switch {
	case err != nil:
		return true, err
	case asked != nil && asked.ID() != w.ID:
		return true, fmt.Errorf("%w: a later drain has superseded it", operation.ErrCalledOff)
	case asked == nil && node.Spec.Unschedulable:
		return true, fmt.Errorf("%w. %s stays cordoned until `rookery uncordon %[2]s`", operation.ErrCalledOff, w.Name)
	case asked == nil: // the locks stay until the controller has withdrawn the volumes' targets
		if metav1.HasAnnotation(node.ObjectMeta, drain.Annotation) {
			return false, nil
		}
		return true, fmt.Errorf("%w: %s was uncordoned", operation.ErrCalledOff, w.Name)
	case asked.Cancelled:
		return false, nil
	case cancelled:
		asked.Cancelled = true
		return false, drain.Record(ctx, w.api, node, asked)
	}
	report, err := drain.Read(ctx, w.api, node, asked)
	if err != nil {
		return false, err
	}
	return tellDrain(w, report, claims.Ready(node))
}

// tellDrain reports. A drain is over when nothing more leaves by itself: on a node that is away, once all pods are evicted.
func tellDrain(w *watch, report drain.Report, ready bool) (over bool, _ error) {
	var hindrances []string
	evicted := true
	for _, pod := range report.Pods {
		name := pod.Namespace + "/" + pod.Name
		switch {
		case pod.Outlook == drain.Stays:
		case strings.HasPrefix(pod.Why, drain.Copying):
			fmt.Fprintf(w, "Pod %s: %s.\n", name, pod.Why)
		case pod.Why != "":
			hindrances = append(hindrances, "pod "+name+": "+pod.Why)
		case pod.Terminating:
			fmt.Fprintf(w, "Pod %s ends.\n", name)
		}
		evicted = evicted && (pod.Terminating || pod.Outlook != drain.Leaves)
	}
	for _, v := range report.Volumes {
		if v.Outlook == drain.Stuck {
			hindrances = append(hindrances, v.Title()+": "+v.Why)
		}
	}
	switch w.Waits(strings.Join(hindrances, "; ")); {
	case report.Phase == drain.Drained:
		fmt.Fprintf(w, "%s is drained.\n", w.Name)
		return true, nil
	case report.Phase == drain.Blocked || evicted && !ready:
		return true, errors.New("the drain is not complete: " + strings.Join(hindrances, "; "))
	}
	return false, nil
}
