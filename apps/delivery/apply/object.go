package apply

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

type object = unstructured.Unstructured

// The kinds that have rules of their own, as KIND.GROUP.
const (
	kindNamespace   = "Namespace"
	kindConfigMap   = "ConfigMap"
	kindSecret      = "Secret"
	kindAccount     = "ServiceAccount"
	kindClaim       = "PersistentVolumeClaim"
	kindVolume      = "PersistentVolume"
	kindPod         = "Pod"
	kindService     = "Service"
	kindDeployment  = "Deployment.apps"
	kindStatefulSet = "StatefulSet.apps"
	kindDaemonSet   = "DaemonSet.apps"
	kindJob         = "Job.batch"
	kindCronJob     = "CronJob.batch"
	kindDefinition  = "CustomResourceDefinition.apiextensions.k8s.io"
	kindSnapshot    = "VolumeSnapshot.snapshot.storage.k8s.io"
	kindRelease     = delivery.KindHelmRelease + "." + delivery.Group
	kindProject     = delivery.KindComposeProject + "." + delivery.Group

	rbacGroup      = "rbac.authorization.k8s.io"
	admissionGroup = "admissionregistration.k8s.io"
)

func groupKind(item delivery.Item) schema.GroupKind {
	return schema.GroupKind{Group: item.Group, Kind: item.Kind}
}

func kindOf(o *object) string { return o.GroupVersionKind().GroupKind().String() }

func is(item delivery.Item, kind string) bool { return groupKind(item).String() == kind }

func newItem(kind, namespace, name string) delivery.Item {
	gk := schema.ParseGroupKind(kind)
	return delivery.Item{Group: gk.Group, Kind: gk.Kind, Namespace: namespace, Name: name}
}

func itemOf(o *object) delivery.Item { return newItem(kindOf(o), o.GetNamespace(), o.GetName()) }

// field is nil if the object has none at this path.
func field(o *object, path ...string) any {
	value, _, _ := unstructured.NestedFieldNoCopy(o.Object, path...)
	return value
}

func text(o *object, path ...string) string {
	value, _ := field(o, path...).(string)
	return value
}

// set replaces what is in the way and is no map, such as the null of an empty `labels:`.
func set(o *object, value any, path ...string) {
	at := o.Object
	for _, name := range path[:len(path)-1] {
		next, isMap := at[name].(map[string]any)
		if !isMap || next == nil {
			next = map[string]any{}
			at[name] = next
		}
		at = next
	}
	at[path[len(path)-1]] = value
}

func typed[T any](fields map[string]any) (*T, error) {
	t := new(T)
	return t, runtime.DefaultUnstructuredConverter.FromUnstructured(fields, t)
}

// decode reads the documents of a chart's manifest, and the items of its lists.
func decode(manifest io.Reader) (objects []*object, _ error) {
	for documents := yaml.NewYAMLReader(bufio.NewReader(manifest)); ; {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return objects, nil
		} else if err != nil {
			return nil, err
		}
		o := &object{}
		if err := yaml.Unmarshal(document, &o.Object); err != nil {
			return nil, err
		}
		switch {
		case len(o.Object) == 0:
		case o.GetKind() == "" || o.GetAPIVersion() == "":
			return nil, fmt.Errorf("the document %q has no apiVersion or no kind", o.GetName())
		case strings.HasSuffix(o.GetKind(), "List") && o.GetName() == "":
			if field(o, "items") == nil {
				continue
			}
			err := o.EachListItem(func(item runtime.Object) error {
				objects = append(objects, item.(*object))
				return nil
			})
			if err != nil {
				return nil, err
			}
		default:
			objects = append(objects, o)
		}
	}
}

// normalize removes what is the server's or a controller's to write, such as that of an exported object.
func normalize(o *object, inRelease bool) error {
	delete(o.Object, "status")
	for _, name := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"} {
		unstructured.RemoveNestedField(o.Object, "metadata", name)
	}
	for _, name := range []string{"labels", "annotations"} {
		if value := field(o, "metadata", name); value != nil {
			if _, isMap := value.(map[string]any); !isMap {
				return fmt.Errorf("metadata.%s is not a map of names and values", name)
			}
		}
	}
	switch kindOf(o) {
	case kindSecret:
		return errors.Join(checkData(o), encodeStringData(o))
	case "ClusterRole." + rbacGroup:
		if field(o, "aggregationRule") != nil {
			delete(o.Object, "rules")
		}
	case kindJob:
		// A finished Job is the only record that it has run. A hook only has to outlast an interrupted update.
		const ttl, seen = "ttlSecondsAfterFinished", int64(3600)
		if seconds, has := field(o, "spec", ttl).(int64); has && inRelease && isHook(o) {
			set(o, max(seconds, seen), "spec", ttl)
		} else {
			unstructured.RemoveNestedField(o.Object, "spec", ttl)
		}
	}
	return nil
}

// checkData names the key, which the API would not.
func checkData(secret *object) error {
	values, _ := secret.Object["data"].(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		encoded, _ := values[key].(string)
		if _, err := base64.StdEncoding.DecodeString(encoded); err != nil {
			return fmt.Errorf("data.%s is not base64: encode it, or move it to stringData", key)
		}
	}
	return nil
}

// encodeStringData moves stringData into data. Server-side apply would never remove a key that came by stringData.
func encodeStringData(secret *object) error {
	values, isMap := secret.Object["stringData"].(map[string]any)
	if !isMap && secret.Object["stringData"] != nil {
		return errors.New("stringData is not a map of names and values")
	}
	for key, value := range values {
		plain, isText := value.(string)
		if !isText && value != nil {
			return fmt.Errorf("stringData.%s is not a string: put its value in quotes", key)
		}
		set(secret, base64.StdEncoding.EncodeToString([]byte(plain)), "data", key)
	}
	delete(secret.Object, "stringData")
	return nil
}

// mapping says where a kind is served, in one of these versions or else the preferred one.
func (a *Applier) mapping(kind schema.GroupKind, versions ...string) (*meta.RESTMapping, error) {
	mapping, err := a.mapper.RESTMapping(kind, versions...)
	if meta.IsNoMatchError(err) { // it may have been defined since discovery was read
		a.mapper.Reset()
		return a.mapper.RESTMapping(kind, versions...)
	}
	return mapping, err
}

func (a *Applier) resource(item delivery.Item, versions ...string) (dynamic.ResourceInterface, error) {
	mapping, err := a.mapping(groupKind(item), versions...)
	if err != nil {
		return nil, err
	}
	return a.dynamic.Resource(mapping.Resource).Namespace(item.Namespace), nil
}

func (a *Applier) resourceOf(o *object) (dynamic.ResourceInterface, error) {
	return a.resource(itemOf(o), o.GroupVersionKind().Version)
}

// get returns nil if there is no such object.
func (a *Applier) get(ctx context.Context, item delivery.Item, versions ...string) (*object, error) {
	var live *object
	resource, err := a.resource(item, versions...)
	if err == nil {
		live, err = resource.Get(ctx, item.Name, metav1.GetOptions{})
	}
	if absent(err) {
		return nil, nil
	}
	return live, err
}

// list returns the metadata of a kind's objects; none if the kind is not served.
func (a *Applier) list(ctx context.Context, kind, namespace, selector string) ([]metav1.PartialObjectMetadata, error) {
	mapping, err := a.mapping(schema.ParseGroupKind(kind))
	if absent(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	list, err := a.metadata.Resource(mapping.Resource).Namespace(namespace).
		List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}
