package node

import (
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// The world's API checks nothing, like that of a peer which does not know the options.
func TestThePeerHoldsOptionsToPodSecurity(t *testing.T) {
	namespace := &v1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
	inWorld(t, func(w *world) {
		const device = `{"devices": [{"path": "/dev/dri"}]}`
		w.create(withOptions("before", device))
		namespace.Labels = map[string]string{podoptions.EnforceLabel: "baseline"}
		if _, err := w.client.CoreV1().Namespaces().Update(t.Context(), namespace, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		w.settle()
		w.create(withOptions("after", device))
		w.create(withOptions("changed", `{"init": true}`))
		w.sleep(time.Minute)
		changed := w.pod("changed")
		changed.Annotations[podoptions.Annotation] = `{"containers": {"changed": ` + device + `}}`
		if _, err := w.client.CoreV1().Pods("default").Update(t.Context(), changed, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		w.settle()
		w.kill("changed", 1)
		w.sleep(time.Minute)
		waits := w.pod("changed").Status.ContainerStatuses[0].State.Waiting
		if waits == nil || !strings.Contains(waits.Message, `violates PodSecurity "baseline"`) {
			t.Errorf("a container whose options were changed waits for %+v", waits)
		}

		w.reboot()
		w.sleep(time.Minute)
		w.expect("before", "Running ready=True before:running*1")
		if strings.Contains(w.notes(), "after") || len(w.sandboxes()) != 1 {
			t.Errorf("%d sandboxes, and\n%s", len(w.sandboxes()), w.notes())
		}
	}, namespace.DeepCopy())
}

func TestANamespaceMayAllowRawSockets(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(withOptions("a", `{"rawSockets": true}`))
		w.expect("a", "Running ready=True a:running")
	}, &v1.Namespace{ObjectMeta: metav1.ObjectMeta{
		Name: "default", Labels: map[string]string{podoptions.EnforceLabel: "baseline"},
		Annotations: map[string]string{podoptions.RawSocketsAnnotation: "true"},
	}})
}
