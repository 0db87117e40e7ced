// Package snapshotapi has the CustomResourceDefinitions of Kubernetes' snapshot API: VolumeSnapshot,
// VolumeSnapshotContent and VolumeSnapshotClass. The YAML files are those of
// github.com/kubernetes-csi/external-snapshotter/client/v8 v8.7.0, unchanged, under the Apache License 2.0 (see LICENSE).
package snapshotapi

import (
	"embed"
	"fmt"
	"slices"

	definitionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"
)

//go:embed *.yaml
var files embed.FS

// Definitions reads them, without the versions that are not served any more.
func Definitions() (all []*definitionsv1.CustomResourceDefinition, err error) {
	entries, err := files.ReadDir(".")
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		data, err := files.ReadFile(e.Name())
		if err != nil {
			return nil, err
		}
		crd := &definitionsv1.CustomResourceDefinition{}
		if err := yaml.UnmarshalStrict(data, crd); err != nil {
			return nil, fmt.Errorf("read %s: %w", e.Name(), err)
		}
		crd.Spec.Versions = slices.DeleteFunc(crd.Spec.Versions, func(v definitionsv1.CustomResourceDefinitionVersion) bool { return !v.Served })
		crd.Status = definitionsv1.CustomResourceDefinitionStatus{}
		all = append(all, crd)
	}
	return all, nil
}
