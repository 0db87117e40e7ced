package consoleapi

import (
	"context"
	"net/http"
	"slices"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/node/placement/inventory"
)

func (m *Maintenance) showDrain(r *http.Request, client kubernetes.Interface) (any, error) {
	return m.report(r.Context(), client, r.PathValue("name"), r.URL.Query().Has("plan"))
}

// report is on the node's drain; on a new one if it has none, or if anew is set.
func (m *Maintenance) report(ctx context.Context, client kubernetes.Interface, name string, anew bool) (drain.Report, error) {
	node, err := client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	var request *drain.Request
	if err == nil && !anew {
		request, err = drain.RequestOf(node)
	}
	if err != nil {
		return drain.Report{}, err
	}
	return drain.Read(ctx, client, node, request, inventory.Read)
}

// beginDrain cordons the node and leaves the request in one write, so that no fault leaves one without the other.
func (m *Maintenance) beginDrain(r *http.Request, client kubernetes.Interface) (any, error) {
	var body struct {
		// Lose are the pods of which the user knows what their eviction destroys.
		Lose []types.UID `json:"lose"`
	}
	if err := reply.Read(r, &body); err != nil {
		return nil, err
	}
	ctx, name := r.Context(), r.PathValue("name")
	plan, err := m.report(ctx, client, name, true)
	if err != nil {
		return nil, err
	}
	request, allowed := drain.Request{Since: metav1.Now(), Pods: []types.UID{}}, map[string]bool{}
	for _, pod := range plan.Pods {
		if pod.Outlook == drain.Stays {
			continue
		}
		if pod.Loses != "" && !slices.Contains(body.Lose, pod.UID) {
			return nil, reply.Errorf(http.StatusConflict, "%s is not drained, because the loss of pod %s/%s (%s) was "+
				"not confirmed: review the plan again", name, pod.Namespace, pod.Name, pod.Loses)
		}
		if !allowed[pod.Namespace] { // the leader evicts, with rights of its own
			err := m.as.Allowed(r, authorizationv1.ResourceAttributes{
				Verb: "create", Resource: "pods", Subresource: "eviction", Namespace: pod.Namespace,
			})
			if err != nil {
				return nil, err
			}
		}
		allowed[pod.Namespace], request.Pods = true, append(request.Pods, pod.UID)
	}
	return struct{}{}, drain.Submit(ctx, client, name, request)
}
