package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
)

// oneOffPod makes the pod of a `run` from the template of its service, which is the first of the workload. The pod is on
// the service's networks, and has none of its names.
func oneOffPod(w *workload, podName, containerName string, o RunOptions) (*v1.Pod, error) {
	m := w.Services[0]
	m.ContainerName = containerName
	template := w.Template.DeepCopy()
	pod := &v1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	pod.APIVersion, pod.Kind = "v1", kindPod
	pod.Name, pod.Namespace = podName, w.Namespace
	pod.Labels[compose.ServiceLabel], pod.Labels[container.OneOffLabel] = podName, "true"
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, container.DescriptionAnnotation, jsonOf(container.Description{Services: []container.Member{m}, Replicas: 1}))

	if o.Detach && o.Remove {
		pod.Annotations[podoptions.AutoRemoveAnnotation] = "true"
	}
	spec := &pod.Spec
	spec.RestartPolicy, spec.Hostname, spec.HostnameOverride = v1.RestartPolicyNever, "", nil
	spec.Containers = filter(spec.Containers, func(c v1.Container) bool { return c.Name == m.Container })
	c := &spec.Containers[0]
	c.TTY, c.Stdin, c.StdinOnce = o.Streams.Tty, o.Streams.Stdin != nil, o.Streams.Stdin != nil && !o.Detach
	// The service's own replicas must not keep it from their machines.
	if spec.TopologySpreadConstraints = nil; spec.Affinity != nil {
		spec.Affinity.PodAntiAffinity = nil
	}
	for i, volume := range spec.Volumes { // as in Docker, it gets new anonymous volumes
		if strings.HasPrefix(volume.Name, compose.AnonymousPrefix) {
			spec.Volumes[i].VolumeSource = v1.VolumeSource{EmptyDir: &v1.EmptyDirVolumeSource{}}
		}
	}
	return pod, oneOffOptions(pod, o.NoDeps)
}

// oneOffOptions keeps the options of the one container, and its dependencies on other pods.
func oneOffOptions(pod *v1.Pod, noDeps bool) error {
	options, err := podoptions.Of(pod.Annotations)
	if err != nil {
		return err
	}
	name := pod.Spec.Containers[0].Name
	options.LANs = nil // the addresses are the service's
	maps.DeleteFunc(options.Containers, func(other string, _ *podoptions.Container) bool {
		return other != name &&
			!slices.ContainsFunc(pod.Spec.InitContainers, func(c v1.Container) bool { return c.Name == other })
	})
	if own := options.Containers[name]; own != nil {
		own.Restart, own.WholeLog = nil, true // its output is read from its log, and may be a backup
		own.DependsOn = filter(own.DependsOn, func(d podoptions.Dependency) bool { return d.Kind != "" && !noDeps })
	}
	if len(options.Container(name).DependsOn) == 0 {
		pod.Spec.SchedulingGates = filter(pod.Spec.SchedulingGates, func(g v1.PodSchedulingGate) bool {
			return g.Name != podoptions.Gate
		})
	}
	pod.Annotations[podoptions.Annotation] = jsonOf(options)
	return nil
}

// portsFor turns the Services that publish a workload's ports, and the policies that admit them, into those of a pod.
func portsFor(objects []*object, workload, pod string) (copies []*object, _ error) {
	for _, o := range objects {
		selector := []string{"spec", "podSelector", "matchLabels", compose.ServiceLabel}
		if o.GetKind() == kindService && field(o, "spec", "loadBalancerClass") == published.Class {
			selector = []string{"spec", "selector", compose.ServiceLabel}
		}
		if field(o, selector...) != workload {
			continue
		}
		o = o.DeepCopy()
		o.SetName(fmt.Sprintf("%s-%d", pod, len(copies)+1))
		for _, path := range [][]string{selector, {"metadata", "labels", compose.ServiceLabel}} {
			if err := unstructured.SetNestedField(o.Object, pod, path...); err != nil {
				return nil, err
			}
		}
		copies = append(copies, o)
	}
	return copies, nil
}
