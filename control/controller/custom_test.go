package controller_test

import (
	"fmt"
	"testing"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	definitionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	definitions "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// Controllers that run already learn of a kind that is defined now: quotas count its
// objects, the garbage collector follows their owners, a namespace takes them with it.
func TestCustomResources(t *testing.T) { bubble.Run(t, testCustomResources) }

func testCustomResources(t *testing.T) {
	c := newCluster(t)
	ctx := t.Context()
	stop := c.term()
	defer stop()
	cfg := c.server.ClientConfig("admin", "system:masters")
	kinds, err := definitions.NewForConfig(cfg)
	must(t, err)
	objects, err := dynamic.NewForConfig(cfg)
	must(t, err)
	_, err = c.admin.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop"}}, metav1.CreateOptions{})
	must(t, err)
	// One that runs already, and has asked which kinds there are.
	scalers := c.admin.AutoscalingV2().HorizontalPodAutoscalers("shop")
	for name, kind := range map[string]string{"early": "Nothing", "things": "Thing"} {
		_, err = scalers.Create(ctx, &autoscalingv2.HorizontalPodAutoscaler{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
				ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "example.com/v1", Kind: kind, Name: "owner"}, MaxReplicas: 3,
			},
		}, metav1.CreateOptions{})
		must(t, err)
	}
	able := func(name string) corev1.ConditionStatus {
		h, err := scalers.Get(ctx, name, metav1.GetOptions{})
		must(t, err)
		return condition(h, autoscalingv2.AbleToScale).Status
	}
	c.eventually("autoscalers do not know these kinds", func() bool { return able("early") == corev1.ConditionFalse && able("things") == corev1.ConditionFalse })
	define := func(plural, kind string) {
		t.Helper()
		_, err := kinds.CustomResourceDefinitions().Create(ctx, &definitionsv1.CustomResourceDefinition{
			ObjectMeta: metav1.ObjectMeta{Name: plural + ".example.com"},
			Spec: definitionsv1.CustomResourceDefinitionSpec{
				Group: "example.com", Scope: definitionsv1.NamespaceScoped, Names: definitionsv1.CustomResourceDefinitionNames{Plural: plural, Kind: kind},
				Versions: []definitionsv1.CustomResourceDefinitionVersion{{
					Name: "v1", Served: true, Storage: true,
					Subresources: &definitionsv1.CustomResourceSubresources{Scale: &definitionsv1.CustomResourceSubresourceScale{SpecReplicasPath: ".spec.replicas", StatusReplicasPath: ".status.replicas"}},
					Schema:       &definitionsv1.CustomResourceValidation{OpenAPIV3Schema: &definitionsv1.JSONSchemaProps{Type: "object", XPreserveUnknownFields: ptr.To(true)}},
				}},
			},
		}, metav1.CreateOptions{})
		must(t, err)
	}
	define("things", "Thing")
	things := objects.Resource(schema.GroupVersionResource{Group: "example.com", Version: "v1", Resource: "things"}).Namespace("shop")
	createIn := func(resource dynamic.ResourceInterface, kind, name string) (*unstructured.Unstructured, error) {
		return resource.Create(ctx, &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": "example.com/v1", "kind": kind, "metadata": map[string]any{"name": name}, "spec": map[string]any{"replicas": int64(1)},
		}}, metav1.CreateOptions{})
	}
	create := func(name string) (*unstructured.Unstructured, error) { return createIn(things, "Thing", name) }
	var owner *unstructured.Unstructured
	c.eventually("an object of the new kind", func() bool { owner, err = create("owner"); return err == nil })
	own := func(name, kind string, owner *unstructured.Unstructured) {
		t.Helper()
		_, err := c.admin.CoreV1().ConfigMaps("shop").Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{
			Name: name, OwnerReferences: []metav1.OwnerReference{{APIVersion: "example.com/v1", Kind: kind, Name: owner.GetName(), UID: owner.GetUID()}},
		}}, metav1.CreateOptions{})
		must(t, err)
	}
	own("owned", "Thing", owner)
	// They look for new kinds twice a minute. A quota that is older than its kind is counted anew every five.
	quotas, n := c.admin.CoreV1().ResourceQuotas("shop"), 0
	poll.Until(t, 90*time.Second, "a quota counts it", func() bool {
		n++
		name := fmt.Sprintf("things-%d", n)
		_, err := quotas.Create(ctx, &corev1.ResourceQuota{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec:       corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{"count/things.example.com": resource.MustParse("2")}},
		}, metav1.CreateOptions{})
		must(t, err)
		time.Sleep(2 * time.Second)
		q, err := quotas.Get(ctx, name, metav1.GetOptions{})
		must(t, err)
		if used := q.Status.Used["count/things.example.com"]; used.Value() == 1 {
			return true
		}
		must(t, quotas.Delete(ctx, name, metav1.DeleteOptions{}))
		return false
	})
	poll.Until(t, 90*time.Second, "an autoscaler finds it", func() bool { return able("things") == corev1.ConditionTrue })
	if able("early") != corev1.ConditionFalse {
		t.Error("an autoscaler found a kind that there is not")
	}
	must(t, things.Delete(ctx, "owner", metav1.DeleteOptions{}))
	gone := func(name string) {
		t.Helper()
		poll.Until(t, 2*time.Minute, "what it owned goes with it", func() bool {
			_, err := c.admin.CoreV1().ConfigMaps("shop").Get(ctx, name, metav1.GetOptions{})
			return apierrors.IsNotFound(err)
		})
	}
	gone("owned")
	if !testing.Short() { // it takes until they look for new kinds again
		// The only object of a kind is gone before anybody has looked for new kinds.
		define("ghosts", "Ghost")
		ghosts, ghost := objects.Resource(schema.GroupVersionResource{Group: "example.com", Version: "v1", Resource: "ghosts"}).Namespace("shop"), (*unstructured.Unstructured)(nil)
		c.eventually("an object of a second kind", func() bool { ghost, err = createIn(ghosts, "Ghost", "brief"); return err == nil })
		own("left-behind", "Ghost", ghost)
		must(t, ghosts.Delete(ctx, "brief", metav1.DeleteOptions{}))
		gone("left-behind")
	}
	c.eventually("another object", func() bool { _, err := create("left"); return err == nil })
	must(t, c.admin.CoreV1().Namespaces().Delete(ctx, "shop", metav1.DeleteOptions{}))
	poll.Until(t, time.Minute, "the namespace takes it with it", func() bool {
		_, err := c.admin.CoreV1().Namespaces().Get(ctx, "shop", metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	})
	if _, err := things.Get(ctx, "left", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("an object outlived its namespace: %v", err)
	}
}
