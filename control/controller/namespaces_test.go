package controller

import (
	"net/http"
	"net/http/httptest"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// Upstream's constructor would end the process.
func TestNamespaceControllerFailsWithoutDiscovery(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer api.Close()
	f, start, _ := testFactory(t)
	config := &rest.Config{Host: api.URL}
	e := &env{Term: NewTerm(f, start), config: config, client: kubernetes.NewForConfigOrDie(config)}
	if err := runNamespace(t.Context(), e); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("it ends with %v", err)
	}
}
