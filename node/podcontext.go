package node

import (
	"fmt"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// podContext is one version of a pod, with the agent that runs it. It never changes, so any goroutine may use it.
type podContext struct {
	a          *Agent
	pod        *v1.Pod
	options    podoptions.Options
	optionsErr error // why the options cannot be parsed; nothing is created from such a pod
}

// with returns the context of a newer version of the pod. The options are parsed again only if their text has changed.
func (p podContext) with(pod *v1.Pod) podContext {
	text := pod.Annotations[podoptions.Annotation]
	if p.pod == nil || text == "" || text != p.pod.Annotations[podoptions.Annotation] {
		p.options, p.optionsErr = podoptions.Of(pod.Annotations)
	}
	p.pod = pod
	return p
}

// isGuest reports whether the pod joins the network of another pod.
func (p podContext) isGuest() bool { return len(p.options.NetworkOf) > 0 }

// info returns what the pod's environment and files are made from, beside its spec.
func (p podContext) info(podIPs []string) spec.PodInfo {
	return spec.PodInfo{
		Options: p.options, PodIPs: podIPs, HostIPs: p.a.cfg.hostIPs(),
		Allocatable: p.a.node.allocatable(), Services: p.a.serviceList(),
	}
}

// warn logs a warning about the pod.
func (p podContext) warn(message string, attributes ...any) {
	p.a.log.Warn(message, append([]any{"pod", p.pod.Namespace + "/" + p.pod.Name}, attributes...)...)
}

func (p podContext) event(kind, reason, format string, args ...any) {
	p.a.events.Eventf(p.ref(), kind, reason, format, args...)
}

func (p podContext) containerEvent(container, kind, reason, format string, args ...any) {
	ref := p.ref()
	ref.FieldPath = fieldPath(p.pod, container)
	p.a.events.Eventf(ref, kind, reason, format, args...)
}

func (p podContext) ref() *v1.ObjectReference {
	return &v1.ObjectReference{
		Kind: "Pod", APIVersion: "v1",
		Namespace: p.pod.Namespace, Name: p.pod.Name, UID: p.pod.UID, ResourceVersion: p.pod.ResourceVersion,
	}
}

func fieldPath(pod *v1.Pod, container string) string {
	for i := range pod.Spec.InitContainers {
		if pod.Spec.InitContainers[i].Name == container {
			return "spec.initContainers{" + container + "}"
		}
	}
	if spec.Ephemeral(pod, container) != nil {
		return "spec.ephemeralContainers{" + container + "}"
	}
	return "spec.containers{" + container + "}"
}

// notices are the last message of each event that is not to be repeated, by a key.
type notices map[string]string

// record records an event, unless the last one with that key had the same message.
func (n notices) record(p podContext, key, kind, reason, format string, args ...any) {
	if message := fmt.Sprintf(format, args...); n[key] != message {
		n[key] = message
		p.event(kind, reason, "%s", message)
	}
}
