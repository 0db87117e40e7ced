package controller

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/yaml"
)

func TestOnlyALocalNamedClaimIsTakenFromLostPods(t *testing.T) {
	pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	for name, lost := range map[string]string{"lost": "{type: rookery.io/lost}", "ending": ""} {
		pod := &corev1.Pod{}
		err := yaml.UnmarshalStrict(fmt.Appendf(nil, `{status: {conditions: [%s]},
  metadata: {namespace: ns, name: %[2]s, uid: %[2]s, deletionTimestamp: "2020-01-01T00:00:00Z"}}`, lost, name), pod)
		if err == nil {
			err = pods.Add(pod)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	const (
		scheduled = "finalizers: [" + resourcev1.Finalizer + "]"
		local     = "nodeSelector: {nodeSelectorTerms: [{matchFields: [{key: metadata.name}]}]}"
		lost      = "{name: lost, uid: lost}"
	)
	for _, c := range []struct {
		meta, allocation, users string
		released                bool
	}{
		{scheduled, local, lost, true},
		{scheduled, local, lost + ", {name: ending, uid: ending}", false},
		{scheduled, local, "{name: lost, uid: newer}", false},
		{scheduled, local, "", false},
		{scheduled, "", lost, false},
		{scheduled, "nodeSelector: {nodeSelectorTerms: [{matchExpressions: [{key: rack}]}]}", lost, false},
		{scheduled + ", ownerReferences: [{kind: Pod, controller: true}]", local, lost, false},
		{"name: by-hand", local, lost, false},
	} {
		claim := &resourcev1.ResourceClaim{}
		text := fmt.Sprintf("{metadata: {namespace: ns, %s}, status: {allocation: {%s}, reservedFor: [%s]}}", c.meta, c.allocation, c.users)
		if err := yaml.UnmarshalStrict([]byte(text), claim); err != nil {
			t.Fatal(err)
		}
		got := withoutLostPods(claim, corelisters.NewPodLister(pods))
		if (got != nil) != c.released || got != nil && got.Status.Allocation != nil || claim.Status.Allocation == nil {
			t.Errorf("%s became %v", text, got)
		}
	}
}
