package report

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

// What cannot be blanked is left out.
func TestWithoutTheSecretsThereAreNoLogs(t *testing.T) {
	resource := func(name string) string { return `{"name":"` + name + `","verbs":["list"]}` }
	answers := map[string]string{
		"/rookery/v1/status":           `{"peer":"a","peers":[{"name":"a"}]}`,
		"/rookery/v1/problems/history": `[{"id":"peer/b","n":12345678901234567}]`,
		"/api":                         `{"kind":"APIVersions","versions":["v1"]}`,
		"/apis":                        `{"kind":"APIGroupList"}`,
		"/api/v1":                      `{"groupVersion":"v1","resources":[` + resource("pods") + "," + resource("secrets") + `]}`,
		"/api/v1/pods": `{"apiVersion":"v1","kind":"PodList","items":[{"metadata":{"name":"p","namespace":"n"},
			"status":{"containerStatuses":[{"name":"c","state":{"running":{}},"lastState":{"terminated":{"message":"PLANT"}}}]}}]}`,
		"/api/v1/namespaces/n/pods/p/log": "PLANT",
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if answers[r.URL.Path] == "" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, answers[r.URL.Path])
	}))
	defer server.Close()
	r, err := Collect(t.Context(), Config{
		Cluster: &rest.Config{Host: server.URL}, Line: strings.TrimSpace, Status: func(adminapi.Status) (string, error) { return "", nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	all := fmt.Sprintf("%s %s", r.index(), r.files)
	for _, want := range []string{"the Secrets could not be read", "no quorum", "log and configuration of a", "objects/pods.yaml", "12345678901234567"} {
		if !strings.Contains(all, want) || strings.Contains(all, "PLANT") {
			t.Fatalf("with PLANT, or without %q: %s", want, all)
		}
	}
}
