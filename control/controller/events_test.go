package controller_test

import (
	"bytes"
	"io"
	"net/http"
	"path"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
)

// event tells whether an object has an event with that reason.
func (c *cluster) event(name, reason string) bool {
	list, err := c.admin.CoreV1().Events("default").List(c.t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.name=" + name})
	return err == nil && slices.ContainsFunc(list.Items, func(e corev1.Event) bool { return e.Reason == reason })
}

// controllerConfig is the ClientConfig of the controllers.
func (c *cluster) controllerConfig(name string, groups ...string) *rest.Config {
	config := c.server.ClientConfig(name, groups...)
	config.Transport = eventNamer{config.Transport}
	return config
}

// eventNamer has the server name new events. A recorder names one by its object and the nanosecond, and drops it in
// silence if that name is taken. In virtual time all controllers react to a change within one nanosecond.
type eventNamer struct{ http.RoundTripper }

func (n eventNamer) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPost || path.Base(r.URL.Path) != "events" {
		return n.RoundTripper.RoundTrip(r)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	event, kind, err := scheme.Codecs.UniversalDeserializer().Decode(body, nil, nil)
	if err != nil {
		return nil, err
	}
	meta := event.(metav1.Object)
	meta.SetGenerateName(meta.GetName())
	meta.SetName("")
	if body, err = runtime.Encode(scheme.Codecs.LegacyCodec(kind.GroupVersion()), event); err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	r.Header.Set("Content-Type", runtime.ContentTypeJSON)
	return n.RoundTripper.RoundTrip(r)
}

func TestEventsOfOneVirtualMomentAreAllStored(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c, events := newCluster(t), record.NewBroadcaster()
		defer events.Shutdown()
		client := kubernetes.NewForConfigOrDie(c.controllerConfig("admin", "system:masters"))
		events.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: client.CoreV1().Events("")})
		recorder, web := events.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "test"}), &corev1.Pod{Namespace: "default", Name: "web"}
		recorder.Event(web, corev1.EventTypeNormal, "First", "")
		recorder.Event(web, corev1.EventTypeNormal, "Second", "")
		c.eventually("both are stored", func() bool { return c.event("web", "First") && c.event("web", "Second") })
	})
}
