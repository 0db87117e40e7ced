package status

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/deviceclaims"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// obstacle is why a pod does not become ready. The zero value: nothing is in its way.
type obstacle struct {
	reason health.Reason // chooses the advice; may be empty
	why    string
	plain  string // why without Kubernetes' name for the reason; empty: why has none
}

// Reasons that the status of a pod does not have.
const (
	warned        health.Reason = "Warned" // only an event tells
	missingObject health.Reason = "MissingObject"
)

// obstacleOf words the shared verdict on a pod.
func obstacleOf(pod *corev1.Pod) obstacle {
	v := health.Obstacle(pod)
	if v.Reason == "" || v.Reason == health.Gated && gatedByUs(pod) {
		return obstacle{}
	}
	return obstacle{v.Reason, reasoned(string(v.Reason), v.Why, v.Detail), reasoned(v.Why, v.Detail)}
}

// unreadiness is what is left to say of a pod whose status and events have no reason.
func unreadiness(pod *corev1.Pod) obstacle {
	if name := pod.Spec.SchedulerName; pod.Spec.NodeName == "" && name != "" && name != corev1.DefaultSchedulerName {
		return obstacle{why: "its scheduler " + name + " has given it no machine"}
	}
	if refs, _ := deviceclaims.Of(pod); pod.Spec.NodeName == "" && len(refs) > 0 { // the scheduler skips it without a word
		var names []string
		for _, ref := range refs {
			names = append(names, ref.Name)
		}
		return obstacle{reason: missingObject, why: fmt.Sprintf(`ResourceClaim "%s" not found, or being deleted`, strings.Join(names, `" or "`))}
	}
	for _, c := range pod.Spec.Containers {
		if o := podoptions.ReportOf(pod, c.Name).Obstacle; o.Reason == "" && o.Message != "" {
			return obstacle{why: "it " + o.Message}
		}
	}
	for _, c := range pod.Status.Conditions {
		if (c.Type == corev1.ContainersReady || c.Type == corev1.PodReady) && c.Status == corev1.ConditionFalse && c.Message != "" {
			return obstacle{why: "it is not ready: " + c.Message}
		}
	}
	return obstacle{why: "it is not ready, and reports no reason"}
}

// problem is the obstacle of a pod with its advice. Its text begins with subject.
func (o obstacle) problem(subject string, pod metav1.Object) adminwire.Problem {
	describe := command("describe pod", pod)
	crashes := fmt.Sprintf("`rookery crashes -n %s %s`", pod.GetNamespace(), pod.GetName())
	p := adminwire.Problem{What: subject + o.why, Do: eventsAdvice(pod), See: adminwire.SeeEvents}
	switch {
	case o.reason.LacksImage():
		p.See, p.Do = adminwire.SeeImage, "check the image's name, tag and pull secret: "+describe+
			"; without access to its registry: `rookery image load FILE`"
	case o.reason == health.Exited:
		p.See, p.Do = adminwire.SeeLogs, "read its log: "+crashes+"; then restart it with `rookery compose up` or "+
			command("delete pod", pod)+". With `restart: unless-stopped` it restarts by itself"
	case o.reason == health.CrashLoop:
		p.See, p.Do = adminwire.SeeLogs, "read why it crashed: "+crashes
	case o.reason == health.HeldBack:
		p.Do = "nothing: it starts if `rookery backup promote` makes this copy the site"
	case o.reason == missingObject:
		p.Do = missingAdvice(describe)
	case o.reason != "" && o.reason != health.Unhealthy: // a health check may print anything
		p.Do = cmp.Or(kubernetesAdvice(o.why, describe), p.Do)
	}
	return p
}

// kubernetesAdvice knows the standard messages of the scheduler, the kubelet and the API, which give one reason for
// many causes. It is empty for any other.
func kubernetesAdvice(message, describe string) string {
	switch {
	case strings.Contains(message, "hostPath type check failed"):
		return "mount or create that path on the pod's peer; for a Compose project, `rookery compose up` looks for it on all peers"
	case strings.Contains(message, "cannot allocate all claims") || strings.Contains(message, "resourceclaim not available"):
		return "free a device, or start its DRA driver: `rookery get resourceslices` shows which machines have devices, " +
			"and `rookery get resourceclaims -A` which claims are allocated"
	case strings.Contains(message, ": device class "):
		return "install the DRA driver with its DeviceClass, or correct deviceClassName; `rookery get deviceclasses` lists them"
	case regexp.MustCompile(`Insufficient \S+/`).MatchString(message):
		return "check the name of the device's resource, and that its plugin runs and has a free one; `rookery describe nodes` lists them"
	case strings.Contains(message, "Insufficient "):
		return "lower the pod's resource requests, or add a machine; `rookery describe nodes` shows what is allocated"
	case strings.Contains(message, `" not found`):
		return missingAdvice(describe)
	}
	return ""
}

// eventsAdvice is what to do about a pod if nothing better is known.
func eventsAdvice(pod metav1.Object) string {
	return "check the pod's events: " + command("describe pod", pod)
}

func missingAdvice(describe string) string {
	return "create the missing object, or correct its name in the manifest; " + describe + " shows its use"
}
