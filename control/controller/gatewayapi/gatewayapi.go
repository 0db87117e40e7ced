// Package gatewayapi has the CustomResourceDefinitions of the Gateway API's standard channel that package ingress serves. They are
// those of sigs.k8s.io/gateway-api, under the Apache License 2.0 (see LICENSE).
package gatewayapi

import (
	"bytes"
	"compress/gzip"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	definitionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// standard are files of config/crd/standard, one after the other:
//
//	(for k in gatewayclasses gateways listenersets httproutes grpcroutes tlsroutes referencegrants backendtlspolicies; do echo ---; cat gateway.networking.k8s.io_$k.yaml; done) | gzip -9n
//
//go:embed standard.yaml.gz
var standard []byte

// Definitions reads them, without the versions that are not served. What is written in an older version is not checked field by
// field: every peer would have that schema in memory, too.
func Definitions() (all []*definitionsv1.CustomResourceDefinition, err error) {
	text, err := gzip.NewReader(bytes.NewReader(standard))
	if err != nil {
		return nil, err
	}
	for in := yaml.NewYAMLOrJSONDecoder(text, 1<<16); ; {
		crd := &definitionsv1.CustomResourceDefinition{}
		if err := in.Decode(crd); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, fmt.Errorf("read definitions of the Gateway API: %w", err)
		}
		if crd.Name == "" {
			continue
		}
		crd.Spec.Versions = slices.DeleteFunc(crd.Spec.Versions, func(v definitionsv1.CustomResourceDefinitionVersion) bool { return !v.Served })
		for i := range crd.Spec.Versions {
			v := &crd.Spec.Versions[i]
			if strings.Contains(v.Name, "beta") && !v.Storage {
				v.Schema = &definitionsv1.CustomResourceValidation{OpenAPIV3Schema: &definitionsv1.JSONSchemaProps{Type: "object", XPreserveUnknownFields: new(true)}}
			}
		}
		crd.Status = definitionsv1.CustomResourceDefinitionStatus{}
		all = append(all, crd)
	}
}
