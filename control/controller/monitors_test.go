package controller_test

import (
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
)

// The collector does not watch a kind without objects, and misses nothing by that.
func TestFirstObjectOfAKindIsCollected(t *testing.T) {
	bubble.Run(t, testFirstObjectOfAKindIsCollected)
}

func testFirstObjectOfAKindIsCollected(t *testing.T) {
	c := newCluster(t)
	defer c.term()()
	ctx, api := t.Context(), c.admin.NetworkingV1()
	ownerless := metav1.ObjectMeta{Name: "left", OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Namespace", Name: "gone", UID: "1"}}}
	policies, classes := networkingv1.Resource("networkpolicies"), networkingv1.Resource("ingressclasses")
	if !c.server.Unused(policies) || c.server.Unused(networkingv1.Resource("unknown")) || c.server.Unused(networkingv1.Resource("ipaddresses")) {
		t.Fatal("only a kind that is kept here and has no object is unused")
	}
	_, err := api.IngressClasses().Create(ctx, &networkingv1.IngressClass{ObjectMeta: ownerless, Spec: networkingv1.IngressClassSpec{Controller: "example.com/none"}}, metav1.CreateOptions{})
	must(t, err)
	c.eventually("the collector runs", func() bool { return c.server.Unused(classes) })

	_, err = api.NetworkPolicies("default").Create(ctx, &networkingv1.NetworkPolicy{ObjectMeta: ownerless}, metav1.CreateOptions{})
	must(t, err)
	c.eventually("the first policy is collected", func() bool {
		left, err := api.NetworkPolicies("default").List(ctx, metav1.ListOptions{})
		return err == nil && len(left.Items) == 0
	})
}
