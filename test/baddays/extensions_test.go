package baddays

import (
	"errors"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

func apply(t *testing.T, manifest string) {
	t.Helper()
	shared.Must(t, "h1", "sh", "-c", `echo "$0" | rookery apply -f -`, manifest)
}

func TestWebhookRefusesEverything(t *testing.T) {
	labtest.Soak(t) // apiserver.TestWebhookThatLocksEverything
	shared.Begin(t)
	apply(t, `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: gone}
webhooks:
- name: gone.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: default, name: gone}}
  rules: [{apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"], operations: ["*"]}]`)
	const write = "rookery create configmap hooked --dry-run=server"
	labtest.Eventually(t, patience, func() error {
		if out, _ := shared.Run(t.Context(), "h1", strings.Fields(write)...); !strings.Contains(out, "failed calling webhook") {
			return errors.New(out)
		}
		return nil
	})
	shows(t, "h1", "rookery get validatingwebhookconfigurations,mutatingwebhookconfigurations,validatingadmissionpolicybindings,mutatingadmissionpolicybindings", "gone")
	shared.Sh(t, "h1", "rookery delete validatingwebhookconfiguration gone")
	shows(t, "h1", write)
}

func TestExtensionServerDoesNotWork(t *testing.T) {
	labtest.Soak(t) // apiserver.TestExtensionThatDoesNotAnswer
	shared.Begin(t)
	apply(t, `
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.gone.example.com}
spec: {group: gone.example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1, service: {namespace: default, name: gone}}`)
	shows(t, "h1", "rookery get apiservices", "False")
	shows(t, "h1", "rookery describe apiservice v1.gone.example.com", "ServiceNotFound")
	shared.Sh(t, "h1", "rookery create namespace stuck")
	shared.Sh(t, "h1", "rookery delete namespace stuck --wait=false")
	shared.Sh(t, "h1", "rookery delete apiservice v1.gone.example.com")
	shared.Sh(t, "h1", "rookery wait --for=delete --timeout=2m namespace/stuck")
}
