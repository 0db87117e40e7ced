// Package needs reads in the state of a cluster what its workloads need beside that state and their volumes: images,
// and files of the machines. Packages take and restore use it.
package needs

import (
	"bytes"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/distribution/reference"
	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/hostpath"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
)

// Object decodes the value of a key of the state if that may have needs, or is of one of these further resources.
// Otherwise it is nil, also for a custom resource that is called like a built-in one.
func Object(key string, value []byte, more ...string) runtime.Object {
	parts := strings.Split(key, "/") // /registry/…/RESOURCE/NAMESPACE/NAME
	if len(parts) < 5 || !bytes.HasPrefix(value, []byte("k8s\x00")) {
		return nil
	}
	switch resource := parts[len(parts)-3]; resource {
	case "pods", "deployments", "statefulsets", "daemonsets", "jobs", "cronjobs":
	default:
		if !slices.Contains(more, resource) && (resource != "configmaps" || path.Base(key) != projectdir.SiteName) {
			return nil
		}
	}
	obj, _, err := scheme.Codecs.UniversalDeserializer().Decode(value, nil, nil)
	if err != nil {
		return nil
	}
	return obj
}

// SourceDirectory is the directory of a peer that a key of the state follows, if that is such a Source; otherwise "".
func SourceDirectory(key string, value []byte) string {
	var source struct {
		Spec struct{ Directory struct{ Path string } }
	}
	if !strings.HasPrefix(key, "/registry/customresources/delivery.rookery.io/sources/") || json.Unmarshal(value, &source) != nil {
		return ""
	}
	return source.Spec.Directory.Path
}

// Images are the references of an object, which may be nil. A Compose project keeps its own when it is down.
func Images(obj runtime.Object) (refs []string) {
	if record, is := obj.(*v1.ConfigMap); is {
		for _, image := range projectdir.SiteOf(record).Images {
			refs = append(refs, image.Reference)
		}
	}
	if template := workloads.TemplateOf(obj); template != nil {
		for _, c := range slices.Concat(template.Spec.InitContainers, template.Spec.Containers) {
			refs = append(refs, c.Image)
		}
		for _, v := range template.Spec.Volumes {
			if v.Image != nil {
				refs = append(refs, v.Image.Reference)
			}
		}
	}
	return slices.DeleteFunc(refs, func(ref string) bool {
		_, invalid := reference.ParseAnyReference(ref)
		return invalid != nil || ref == carried.SocketImage // each peer makes its own
	})
}

// HostPaths are the files of one machine that an object, which may be nil, has its pods use. What a DaemonSet mounts is
// of every machine.
func HostPaths(obj runtime.Object) (paths []string) {
	switch o := obj.(type) {
	case *appsv1.DaemonSet:
		return nil
	case *v1.Pod:
		if metav1.GetControllerOf(o) != nil { // its workload tells
			return nil
		}
	case *v1.ConfigMap:
		for _, f := range projectdir.SiteOf(o).Folders.Sources {
			if f.Stays != "" {
				paths = append(paths, f.Path)
			}
		}
	case *v1.PersistentVolume:
		if o.Spec.HostPath != nil {
			paths = append(paths, o.Spec.HostPath.Path)
		} else if o.Spec.Local != nil {
			paths = append(paths, o.Spec.Local.Path)
		}
	}
	if template := workloads.TemplateOf(obj); template != nil {
		for _, v := range template.Spec.Volumes {
			if v.HostPath != nil {
				paths = append(paths, v.HostPath.Path)
			}
		}
	}
	return slices.DeleteFunc(paths, func(name string) bool { return !hostpath.HoldsData(path.Clean(name)) })
}
