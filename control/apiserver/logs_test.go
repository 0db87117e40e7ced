package apiserver_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestALogIsCompleteOrFails(t *testing.T) {
	t.Parallel()
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "first\n")
		if w.(http.Flusher).Flush(); r.FormValue("previous") == "true" {
			panic(http.ErrAbortHandler)
		}
	}))
	defer agent.Close()
	p := start(t, raftstore.NewMemory(), func(c *apiserver.Config) {
		c.Kubelet = func(context.Context, string) (*url.URL, http.RoundTripper, error) {
			return &url.URL{Scheme: "http", Host: agent.Listener.Addr().String()}, agent.Client().Transport, nil
		}
	})
	pods := p.admin.CoreV1().Pods("default")
	pod := &corev1.Pod{Name: "web", Spec: corev1.PodSpec{NodeName: "n1", Containers: []corev1.Container{{Name: "web", Image: "web"}}}}
	if _, err := pods.Create(t.Context(), pod, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, breaks := range []bool{false, true} {
		log, err := pods.GetLogs("web", &corev1.PodLogOptions{Previous: breaks}).Stream(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(log)
		if log.Close(); string(text) != "first\n" || (err != nil) != breaks {
			t.Errorf("the agent breaks off: %v; the client reads %q, %v", breaks, text, err)
		}
	}
}
