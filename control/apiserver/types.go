package apiserver

import (
	"fmt"
	"slices"
	"sync"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"k8s.io/client-go/applyconfigurations"
	"k8s.io/kube-aggregator/pkg/apis/apiregistration"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"sigs.k8s.io/structured-merge-diff/v6/typed"
	"sigs.k8s.io/structured-merge-diff/v6/value"

	"github.com/rundigitalplatform/rookery/control/apiserver/customresources"
)

// types tells server-side apply and managedFields how objects are built. It uses
// the schema of client-go's apply configurations, parsed at the first write:
// 0.2 s and 20 MB of garbage, so that [Server.Run] asks for it early and hands
// the memory back.
//
// CustomResourceDefinitions have a schema of their own, parsed at the first write of one.
//
// What nobody applies is not in that schema: autoscaling/v1 Scale, which scaling
// writes, gets a schema of its own here; reviews, token requests and bindings,
// which are asked and never kept, are taken as they come.
type types struct {
	parse       func() parsed        // once
	definitions func() typeConverter // once; of CustomResourceDefinitions
	extensions  func() typeConverter // once; of APIServices
	known       sync.Map             // typed.ParseableType by schema.GroupVersionKind
}

type typeConverter = managedfields.TypeConverter

type parsed struct {
	kinds, scale, passing typeConverter
	err                   error
}

func newTypes() *types {
	return &types{definitions: sync.OnceValue(customresources.Types), parse: sync.OnceValue(func() parsed {
		parser, err := typed.NewParser(scaleSchema)
		if err != nil {
			return parsed{err: fmt.Errorf("parse schema of Scale: %w", err)}
		}
		return parsed{
			kinds:   applyconfigurations.NewTypeConverter(legacyscheme.Scheme),
			scale:   managedfields.NewSchemeTypeConverter(legacyscheme.Scheme, parser),
			passing: managedfields.NewDeducedTypeConverter(),
		}
	})}
}

func (t *types) of(gvk schema.GroupVersionKind) (managedfields.TypeConverter, error) {
	switch gvk.Group {
	case apiregistration.GroupName:
		return t.extensions(), nil
	case customresources.Group:
		return t.definitions(), nil
	}
	p := t.parse()
	switch {
	case gvk == autoscalingv1.SchemeGroupVersion.WithKind("Scale"):
		return p.scale, p.err
	case gvk.Group == authenticationv1.GroupName, gvk.Group == authorizationv1.GroupName, gvk == corev1.SchemeGroupVersion.WithKind("Binding"):
		return p.passing, p.err
	}
	return p.kinds, p.err
}

// ObjectToTyped compares an object with its schema only where that can find something: in what a client has applied. A Go
// struct has the shape of its schema, and each write would walk two of them for nothing.
func (t *types) ObjectToTyped(obj runtime.Object, opts ...typed.ValidationOptions) (*typed.TypedValue, error) {
	gvk := obj.GetObjectKind().GroupVersionKind()
	_, shapeless := obj.(runtime.Unstructured)
	if known, ok := t.known.Load(gvk); ok && !shapeless && slices.Contains(opts, typed.AllowDuplicates) {
		v, err := value.NewValueReflect(obj)
		if err != nil {
			return nil, err
		}
		shape := known.(typed.ParseableType)
		//lint:ignore SA1019 Comparing and merging, which follow, report what does not fit.
		return typed.AsTypedUnvalidated(v, shape.Schema, shape.TypeRef), nil
	}
	c, err := t.of(gvk)
	if err != nil {
		return nil, err
	}
	v, err := c.ObjectToTyped(obj, opts...)
	if err == nil && !shapeless {
		t.known.Store(gvk, typed.ParseableType{Schema: v.Schema(), TypeRef: v.TypeRef()})
	}
	return v, err
}

// TypedToObject does not need the schema: all converters do the same here.
func (t *types) TypedToObject(v *typed.TypedValue) (runtime.Object, error) {
	p := t.parse()
	if p.err != nil {
		return nil, p.err
	}
	return p.kinds.TypedToObject(v)
}

// scaleSchema describes autoscaling/v1 Scale in the form of client-go's schema.
const scaleSchema = typed.YAMLObject(`types:
- name: io.k8s.api.autoscaling.v1.Scale
  map:
    fields:
    - {name: apiVersion, type: {scalar: string}}
    - {name: kind, type: {scalar: string}}
    - {name: metadata, type: {namedType: any}, default: {}}
    - {name: spec, type: {namedType: spec}, default: {}}
    - {name: status, type: {namedType: any}, default: {}}
- name: spec
  map:
    fields:
    - {name: replicas, type: {scalar: numeric}}
- name: any
  scalar: untyped
  list: {elementType: {namedType: __untyped_atomic_}, elementRelationship: atomic}
  map: {elementType: {namedType: __untyped_deduced_}, elementRelationship: separable}
- name: __untyped_atomic_
  scalar: untyped
  list: {elementType: {namedType: __untyped_atomic_}, elementRelationship: atomic}
  map: {elementType: {namedType: __untyped_atomic_}, elementRelationship: atomic}
- name: __untyped_deduced_
  scalar: untyped
  list: {elementType: {namedType: __untyped_atomic_}, elementRelationship: atomic}
  map: {elementType: {namedType: __untyped_deduced_}, elementRelationship: separable}
`)
