package confinement

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/hostpath"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Needs are what workloads have beyond the level baseline.
type Needs struct {
	// Machine has a clause for each way in which they need the machine, naming the first workload that does.
	Machine []string
	// RawSockets: they need [podoptions.RawSocketsAnnotation], as Compose services from before the level do.
	RawSockets bool
	// TimeZone: they have [hostpath.TimeZoneVolumes], which earlier versions refuse under that level.
	TimeZone bool
}

// NeedsOf judges workloads as admission would judge their next pods.
func NeedsOf(workloads []Workload) (needs Needs, _ error) {
	said := map[string]bool{}
	for _, w := range workloads {
		own, err := needsOfPod(w.Template)
		if err != nil {
			return needs, fmt.Errorf("check %s/%s: %w", w.Kind, w.Name, err)
		}
		needs.RawSockets, needs.TimeZone = needs.RawSockets || own.RawSockets, needs.TimeZone || own.TimeZone
		if what := strings.Join(own.Machine, ", "); what != "" && !w.Past && !said[what] {
			needs.Machine, said[what] = append(needs.Machine, w.Kind+"/"+w.Name+" needs "+what), true
		}
	}
	return needs, nil
}

// BeyondBaseline lists what a pod needs of its machine. Raw sockets and the time zone give no control of the machine,
// and do not count.
func BeyondBaseline(pod *corev1.PodTemplateSpec) ([]string, error) {
	needs, err := needsOfPod(pod)
	return needs.Machine, err
}

// standards is built once, because admission and status check many pods.
var standards = sync.OnceValues(func() (policy.Evaluator, error) {
	return policy.NewEvaluator(policy.DefaultChecks(), nil)
})

func needsOfPod(pod *corev1.PodTemplateSpec) (Needs, error) {
	checks, err := standards()
	if err != nil {
		return Needs{}, fmt.Errorf("load the Pod Security Standards: %w", err)
	}
	options, err := podoptions.Of(pod.Annotations)
	if err != nil {
		return Needs{}, fmt.Errorf("read the pod's options: %w", err)
	}
	beyond := options.WithoutRawSockets().BeyondBaseline()
	spec, zones := pod.Spec, hostpath.TimeZoneVolumes(pod.Annotations, &pod.Spec)
	needs := Needs{Machine: beyond, RawSockets: len(options.BeyondBaseline()) > len(beyond), TimeZone: len(zones) > 0}
	spec.Volumes = slices.DeleteFunc(slices.Clone(spec.Volumes), func(v corev1.Volume) bool { return slices.Contains(zones, v.Name) })
	baseline := api.LevelVersion{Level: api.LevelBaseline, Version: api.LatestVersion()}
	if found := policy.AggregateCheckResults(checks.EvaluatePod(baseline, &pod.ObjectMeta, &spec)); !found.Allowed {
		needs.Machine = append(needs.Machine, found.ForbiddenDetail())
	}
	for _, v := range pod.Spec.Volumes {
		if claim := claimref.Borrowed(&v); claim != "" { // Compose lends nothing to a confined namespace
			needs.Machine = append(needs.Machine, "the folder of claim "+claim)
		}
	}
	return needs, nil
}
