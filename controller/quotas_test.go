package controller_test

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/controller"
)

// A new leader replaces the pods of a dead peer under a full quota, while a kind cannot be listed, and while a webhook
// and a policy refuse all but new pods.
func TestFailoverNeedsNothingThatDiedWithThePeer(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	stop := c.term()
	defer stop()
	create := func(path, manifest string) error {
		return c.admin.CoreV1().RESTClient().Post().AbsPath(path).SetHeader("Content-Type", "application/yaml").
			Body([]byte(manifest)).Do(t.Context()).Error()
	}
	c.deploy("default", "web", 6)
	c.eventually("pods on b", func() bool { return c.endpoints("default", "web") == 6 && c.count("default", "web", "b") > 0 })
	must(t, create("/api/v1/namespaces/default/resourcequotas", `{metadata: {name: full}, spec: {hard: {pods: 6, count/pods: 6}}}`))
	c.eventually("the quota is used up", func() bool {
		quota, err := c.admin.CoreV1().ResourceQuotas("default").Get(t.Context(), "full", metav1.GetOptions{})
		return err == nil && quota.Status.Used.Pods().Value() == 6
	})
	must(t, create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `
metadata: {name: things.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: things, kind: Thing}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
  - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object}}}
  conversion:
    strategy: Webhook
    webhook: {conversionReviewVersions: [v1], clientConfig: {service: {namespace: default, name: gone}}}`))
	c.eventually("an object that needs conversion", func() bool {
		return create("/apis/example.com/v1/namespaces/default/things", `{apiVersion: example.com/v1, kind: Thing, metadata: {name: a}}`) == nil
	})
	stop()

	const (
		group      = "/apis/admissionregistration.k8s.io/v1/"
		everything = `[{apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"], operations: ["*"]}]`
		newPod     = `request.kind.kind == 'Pod' && request.operation == 'CREATE'`
	)
	must(t, create(group+"validatingadmissionpolicies", `
metadata: {name: never}
spec: {matchConstraints: {resourceRules: `+everything+`}, validations: [{expression: "`+newPod+`"}]}`))
	must(t, create(group+"validatingadmissionpolicybindings", `{metadata: {name: never}, spec: {policyName: never, validationActions: [Deny]}}`))
	must(t, create(group+"validatingwebhookconfigurations", `
metadata: {name: gone}
webhooks:
- name: gone.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: default, name: gone}}
  matchConditions: [{name: others, expression: "!(`+newPod+`)"}]
  rules: `+everything))

	lost := c.count("default", "web", "b")
	c.members.liveness(controller.Dead, "b")
	defer c.term()()
	c.eventually("replacements are bound, and the dead endpoints gone", func() bool { // the test's agents are refused
		return c.count("default", "web", "a")+c.count("default", "web", "c") == 6 && c.endpoints("default", "web") == 6-lost
	})
}
