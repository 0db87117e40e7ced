package deploy

import (
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
)

func TestAnAnnotationLeadsToNoOtherPath(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		peer, uid, container string
		want                 bool
	}{
		{"h1.example.com", "0b5f6c1e-3d52-4f0a-9a57-1c6f0f8e2d44", "app", true},
		{"", "", "app", false},
		{"..", "u", "app", false},
		{"h1", "../../secrets", "app", false},
		{"h1", "u?follow", "app", false},
		{"h1", "u", "%2e%2e", false},
	} {
		listed := keptlayers.Pods(map[string]string{keptlayers.Annotation: tt.uid + "=" + tt.peer})
		if got := isKept(container.Container{Spec: v1.Container{Name: tt.container}, Kept: listed[0]}); got != tt.want {
			t.Errorf("%+v: asked %t", tt, got)
		}
	}
}
