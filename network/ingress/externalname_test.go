package ingress

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestExternalNameOfAServiceInTheCluster(t *testing.T) {
	w, ctx := newWorld(t, nil), t.Context()
	alias := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "outpost.shop.svc"}}
	_, err := w.client.CoreV1().Services("blog").Create(ctx, alias, metav1.CreateOptions{})
	must(t, err)
	_, err = w.client.NetworkingV1().Ingresses("blog").Create(ctx, in(t, "blog", "app", "rules: [{host: app.example, ALL}]"), metav1.CreateOptions{})
	must(t, err)
	w.until(503, "http://app.example/")
	w.service("outpost", "n1="+backendServer(t, "outpost"))
	w.until(200, "http://app.example/")
	_, err = w.client.NetworkingV1().NetworkPolicies("shop").Create(ctx, &networkingv1.NetworkPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: "closed"},
		Spec:       networkingv1.NetworkPolicySpec{PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}},
	}, metav1.CreateOptions{})
	must(t, err)
	w.until(503, "http://app.example/")
}
