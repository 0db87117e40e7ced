package controller

import (
	"context"
	"fmt"
	"time"

	definitionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	gw "sigs.k8s.io/gateway-api/apis/v1"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"

	"github.com/rundigitalplatform/rookery/control/controller/gatewayapi"
	"github.com/rundigitalplatform/rookery/control/controller/snapshotapi"
)

// runDefinitions creates the snapshot API and the Gateway API, with a GatewayClass, where they are not there. What somebody has
// installed by hand stays.
func runDefinitions(ctx context.Context, e *env) error {
	config := e.cfg.ClientConfig("system:rookery-controller", "system:masters")
	client, err := clientset.NewForConfig(config)
	if err != nil {
		return fmt.Errorf("make client: %w", err)
	}
	for _, own := range e.cfg.Definitions {
		if err := own.ensure(ctx, client.ApiextensionsV1().CustomResourceDefinitions()); err != nil {
			return err
		}
	}
	// To read them all takes some megabytes. So two of each API tell for the others: the newest, which is missing after
	// an upgrade, and the last, which is missing if a leader was lost halfway.
	for last, read := range map[string]func() ([]*definitionsv1.CustomResourceDefinition, error){
		"volumesnapshots." + snapshotv1.GroupName: snapshotapi.Definitions, "listenersets." + gw.GroupName: gatewayapi.Definitions,
		"backendtlspolicies." + gw.GroupName: gatewayapi.Definitions,
	} {
		crds := client.ApiextensionsV1().CustomResourceDefinitions()
		_, err := crds.Get(ctx, last, metav1.GetOptions{})
		if err == nil {
			continue
		}
		if !apierrors.IsNotFound(err) {
			return fmt.Errorf("look for CustomResourceDefinition %s: %w", last, err)
		}
		all, err := read()
		if err != nil {
			return err
		}
		for _, crd := range all {
			for _, v := range crd.Spec.Versions {
				undescribe(v.Schema.OpenAPIV3Schema)
			}
			if _, err := crds.Create(ctx, crd, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
				return fmt.Errorf("create CustomResourceDefinition %s: %w", crd.Name, err)
			}
		}
	}
	if err := e.createGatewayClass(ctx); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// establishTime is how long the API may take to serve a new kind.
const establishTime = 30 * time.Second

// createGatewayClass makes ours if there is none of any kind. It looks into the state for that: to ask the API would have it make
// what serves Gateways.
func (e *env) createGatewayClass(ctx context.Context) error {
	name := e.cfg.GatewayClass.Name
	if name == "" || !e.cfg.Kinds.Unused(gw.Resource("gatewayclasses")) {
		return nil
	}
	objects, err := dynamic.NewForConfig(e.cfg.ClientConfig("system:rookery-controller", "system:masters"))
	if err != nil {
		return fmt.Errorf("make client: %w", err)
	}
	class := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": gw.GroupVersion.String(), "kind": "GatewayClass", "metadata": map[string]any{"name": name},
		"spec": map[string]any{"controllerName": e.cfg.GatewayClass.Controller, "description": "served by every peer"},
	}}
	classes := objects.Resource(schema.GroupVersionResource{Group: gw.GroupName, Version: gw.GroupVersion.Version, Resource: "gatewayclasses"})
	for deadline := time.Now().Add(establishTime); ; {
		made, err := classes.Create(ctx, class, metav1.CreateOptions{})
		if err == nil {
			accepted := map[string]any{"type": string(gw.GatewayClassConditionStatusAccepted), "status": "True", "reason": string(gw.GatewayClassReasonAccepted), "message": "", "observedGeneration": made.GetGeneration(), "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)}
			made.Object["status"] = map[string]any{"conditions": []any{accepted}}
			_, err = classes.UpdateStatus(ctx, made, metav1.UpdateOptions{})
		}
		if err == nil || apierrors.IsAlreadyExists(err) {
			return nil
		}
		if !apierrors.IsNotFound(err) || time.Now().After(deadline) { // else the kind is not served yet
			return fmt.Errorf("create GatewayClass %s: %w", name, err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}
	}
}

// undescribe takes the descriptions of fields out of a schema. They are four fifths of it, and every peer has it in memory.
func undescribe(s *definitionsv1.JSONSchemaProps) {
	if s == nil {
		return
	}
	s.Description = ""
	for name, p := range s.Properties {
		undescribe(&p)
		s.Properties[name] = p
	}
	if s.Items != nil {
		undescribe(s.Items.Schema)
	}
	if s.AdditionalProperties != nil {
		undescribe(s.AdditionalProperties.Schema)
	}
}
