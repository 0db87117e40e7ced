package translate

import (
	"math"

	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// endlessRetries is a backoffLimit that is never reached.
const endlessRetries = math.MaxInt32

// jobSpec runs each replica to its successful end. The loss of a machine does not count as an attempt.
func (t *translation) jobSpec(p *pod) batchv1.JobSpec {
	t.updateOf(p) // warns of the keys that a Job has no use for
	var retries int64
	for _, s := range p.services {
		retries = max(retries, min(s.retries()*int64(max(p.replicas, 1)), endlessRetries))
	}
	spec := batchv1.JobSpec{
		Template: p.template, Parallelism: new(p.replicas), Completions: new(p.replicas), BackoffLimit: new(int32(retries)),
	}
	if retries == endlessRetries { // in place, or failed pods would pile up
		spec.Template.Spec.RestartPolicy = v1.RestartPolicyOnFailure
		return spec
	}
	spec.Template.Spec.RestartPolicy = v1.RestartPolicyNever
	spec.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{{
		Action:          batchv1.PodFailurePolicyActionIgnore,
		OnPodConditions: []batchv1.PodFailurePolicyOnPodConditionsPattern{{Type: v1.DisruptionTarget, Status: v1.ConditionTrue}},
	}}}
	return spec
}

// retries returns how often the service is started again after a failure.
func (s *service) retries() int64 {
	switch {
	case s.restart == nil || s.restart.Policy == podoptions.RestartNo:
		return 0
	case s.restart.MaxAttempts > 0:
		return int64(s.restart.MaxAttempts)
	}
	return endlessRetries
}
