package restore

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/admin/backup/needs"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// The key of an object is /registry/…/RESOURCE/NAMESPACE/NAME, or without the namespace. Built-in kinds are stored as
// protobuf, custom resources as JSON.
const (
	registryPrefix   = "/registry/"
	namespacesPrefix = registryPrefix + "namespaces/"
	volumesPrefix    = registryPrefix + "persistentvolumes/"
	nodesPrefix      = registryPrefix + "nodes/"
)

// persistentVolumes are those of a backup, by name.
type persistentVolumes map[string]*v1.PersistentVolume

// claims are those with a volume of the cluster's own, as NAMESPACE/NAME, by the volume's name.
func (all persistentVolumes) claims() map[string]string {
	claims := map[string]string{}
	for name, pv := range all {
		if ref := pv.Spec.ClaimRef; ref != nil && volume.Name(pv) != "" {
			claims[name] = ref.Namespace + "/" + ref.Name
		}
	}
	return claims
}

// onShares are the claims that are bound to a directory of a NAS, as NAMESPACE/NAME.
func (all persistentVolumes) onShares() (claims []string) {
	for _, pv := range all {
		if ref := pv.Spec.ClaimRef; ref != nil && pv.Status.Phase == v1.VolumeBound && (pv.Spec.NFS != nil || nas.Holds(pv)) {
			claims = append(claims, ref.Namespace+"/"+ref.Name)
		}
	}
	slices.Sort(claims)
	return claims
}

// add takes a key of the state, and keeps the object if it is a PersistentVolume or belongs to the namespace.
func (c *Contents) add(key string, value []byte, o Options) error {
	if !strings.HasPrefix(key, registryPrefix) {
		return nil
	}
	c.Objects++
	if name, ok := strings.CutPrefix(key, volumesPrefix); ok {
		return c.addVolume(name, value)
	} else if strings.HasPrefix(key, nodesPrefix) {
		c.Nodes++
	}
	if err := c.addNeeds(key, value, o.Each); err != nil {
		return err
	}
	namespace := o.Namespace
	if name, ok := strings.CutPrefix(key, namespacesPrefix); ok {
		c.namespaces = append(c.namespaces, name)
		if err := c.budget.keep(len(key)); err != nil {
			return err
		}
	}
	itself := key == namespacesPrefix+namespace
	if namespace == "" || !itself && !strings.HasSuffix(key[:strings.LastIndexByte(key, '/')], "/"+namespace) {
		return nil
	}
	obj, err := decode(value)
	switch {
	case runtime.IsNotRegisteredError(err) && strings.Count(key, "/") == 4:
		return nil // /registry/GROUP/RESOURCE/NAME of an extension kind, whose resource is called like the namespace
	case err != nil:
		return fmt.Errorf("decode %s: %w", key, err)
	case itself || obj.GetNamespace() == namespace:
		c.objects = append(c.objects, obj)
		return c.budget.restore(len(value) + perValue*values(obj.Object))
	}
	return nil
}

func (c *Contents) addNeeds(key string, value []byte, each func(runtime.Object)) error {
	if dir := needs.SourceDirectory(key, value); dir != "" {
		c.sourceDirs = append(c.sourceDirs, dir)
		return c.budget.keep(len(dir))
	}
	resources := []string{"persistentvolumeclaims"}
	if each != nil {
		resources = append(resources, "configmaps", "secrets")
	}
	obj := needs.Object(key, value, resources...)
	if obj != nil && each != nil {
		each(obj)
	}
	if claim, is := obj.(*v1.PersistentVolumeClaim); is {
		if c.claims = append(c.claims, alias.Of(claim)); volume.AwaitsFormerData(claim) {
			c.Waiting = append(c.Waiting, claim.Namespace+"/"+claim.Name)
		}
		if folder.StatusOf(claim).State == folder.Released {
			c.Released = append(c.Released, claim.Namespace+"/"+claim.Name)
		}
		return c.budget.keep(len(value))
	}
	return c.addHostPaths(obj)
}

func (c *Contents) addHostPaths(obj runtime.Object) error {
	for _, path := range needs.HostPaths(obj) {
		if c.hostPaths[path] {
			continue
		}
		c.hostPaths[path] = true
		if err := c.budget.keep(len(path)); err != nil {
			return err
		}
	}
	return nil
}

func (c *Contents) addVolume(name string, value []byte) error {
	if len(value) > maxVolume {
		return fmt.Errorf("the PersistentVolume %.253s has %d KiB, which no real one has", name, len(value)>>10)
	}
	if err := c.budget.keep(len(name) + len(value)); err != nil {
		return err
	}
	c.volumes[name] = &v1.PersistentVolume{}
	if _, _, err := scheme.Codecs.UniversalDeserializer().Decode(value, nil, c.volumes[name]); err != nil {
		return fmt.Errorf("decode %s%s: %w", volumesPrefix, name, err)
	}
	return c.addHostPaths(c.volumes[name])
}

// values counts those of decoded JSON, itself included.
func values(v any) int {
	n := 1
	switch v := v.(type) {
	case map[string]any:
		for _, member := range v {
			n += values(member)
		}
	case []any:
		for _, element := range v {
			n += values(element)
		}
	}
	return n
}

func decode(value []byte) (*unstructured.Unstructured, error) {
	obj := &unstructured.Unstructured{}
	if bytes.HasPrefix(value, []byte("{")) {
		return obj, obj.UnmarshalJSON(value)
	}
	typed, kind, err := scheme.Codecs.UniversalDeserializer().Decode(value, nil, nil)
	if err != nil {
		return nil, err
	}
	if obj.Object, err = runtime.DefaultUnstructuredConverter.ToUnstructured(typed); err != nil {
		return nil, err
	}
	obj.SetGroupVersionKind(*kind)
	return obj, nil
}
