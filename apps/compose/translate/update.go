package translate

import (
	"cmp"
	"math"
	"reflect"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

const (
	updateKey   = "deploy.update_config"
	strategyKey = extensionKey + ".update"
	// progressDeadline is Kubernetes' default, in seconds. It has to be longer than minReadySeconds.
	progressDeadline = 600
	// defaultMonitor is Swarm's. Without it, a container that runs for a moment and crashes would complete its update,
	// and never be rolled back.
	defaultMonitor = 5 * time.Second
)

// updatePolicy is how the pods of a workload are replaced.
type updatePolicy struct {
	startFirst bool
	// parallelism is how many are replaced at a time; 0: all.
	parallelism int32
	// minReady is how long a new pod has to be ready before the next is replaced, in seconds.
	minReady int32
	undo     bool
}

// updateOf returns the service that says how the pod is updated: the first that says anything.
func (t *translation) updateOf(p *pod) *service {
	var first *service
	for _, s := range p.services {
		config := s.deployment().UpdateConfig
		key := s.key(updateKey)
		if config == nil {
			key = s.key(strategyKey)
		}
		switch {
		case config == nil && s.extension.Update == "":
		case p.kind == kindJob:
			t.warn(key, "it has no effect: a Job is not updated, but run again")
		case first == nil:
			first = s
		case s.extension.Update != first.extension.Update || !reflect.DeepEqual(config, first.deployment().UpdateConfig):
			t.warn(key, "it runs in one pod with %s, and is updated as that service says", first.Name)
		}
	}
	return cmp.Or(first, p.services[0])
}

func (t *translation) updatePolicyOf(s *service) updatePolicy {
	config := *cmp.Or(s.deployment().UpdateConfig, &types.UpdateConfig{})
	policy := updatePolicy{startFirst: config.Order == "start-first", parallelism: 1, undo: config.FailureAction == "rollback"}
	if config.Parallelism != nil {
		policy.parallelism = int32(min(*config.Parallelism, math.MaxInt32))
	}
	if policy.undo && config.Monitor == 0 {
		config.Monitor = types.Duration(defaultMonitor)
	}
	wait := time.Duration(max(config.Delay, config.Monitor, 0))
	policy.minReady = int32(min(math.Ceil(wait.Seconds()), math.MaxInt32-progressDeadline))
	switch action := config.FailureAction; {
	case action == "continue", action == "rollback" && s.pod.kind == kindDaemonSet:
		t.warn(s.key(updateKey+".failure_action"), "an update of this service pauses at a pod that does not get ready")
	case action != "" && action != "pause" && action != "rollback":
		t.refuse(s.key(updateKey+".failure_action"), "there is no action %q%s",
			action, suggestion(action, []string{"pause", "rollback"}))
	}
	if config.MaxFailureRatio != 0 {
		t.warn(s.key(updateKey+".max_failure_ratio"), "it has no effect: an update tolerates no failed pod")
	}
	if policy.startFirst && len(s.pod.options.LANs) > 0 {
		policy.startFirst = false
		t.warn(s.key(updateKey+".order"), "the old container stops first, because the new one needs its address on the LAN")
	}
	if policy.startFirst && (len(t.exclusiveClaims(s.pod)) > 0 || s.pod.annotations[replica.ClaimsAnnotation] != "") {
		t.note(s.key(updateKey+".order"), "during an update, the old and the new container use its volumes at the same time")
	}
	return policy
}

// bounds returns maxSurge and maxUnavailable.
func (u updatePolicy) bounds() (surge, unavailable *intstr.IntOrString) {
	step, none := new(intstr.FromInt32(u.parallelism)), new(intstr.FromInt32(0))
	if u.parallelism == 0 {
		step = new(intstr.FromString("100%"))
	}
	if u.startFirst {
		return step, none
	}
	return none, step
}

// setStrategy says how a Deployment is updated. A rolling update starts a new pod while the old one is still stopping,
// so a service whose replicas all stop first is recreated: two databases must not open one volume.
func (t *translation) setStrategy(p *pod, d *appsv1.Deployment) {
	s := t.updateOf(p)
	policy := t.updatePolicyOf(s)
	if d.Spec.MinReadySeconds = policy.minReady; policy.minReady > 0 {
		d.Spec.ProgressDeadlineSeconds = new(policy.minReady + progressDeadline)
	}
	if policy.undo {
		d.Annotations[rollout.UndoAnnotation] = rollout.UndoAuto
	}
	if s.extension.Update != "" {
		policy.startFirst = true
		t.setRollout(s, d)
	}
	if !policy.startFirst && (policy.parallelism == 0 || p.replicas <= policy.parallelism || p.stopsAtOnce()) {
		d.Spec.Strategy.Type = appsv1.RecreateDeploymentStrategyType
		return
	}
	surge, unavailable := policy.bounds()
	d.Spec.Strategy = appsv1.DeploymentStrategy{
		Type:          appsv1.RollingUpdateDeploymentStrategyType,
		RollingUpdate: &appsv1.RollingUpdateDeployment{MaxSurge: surge, MaxUnavailable: unavailable},
	}
}

// stopsAtOnce tells whether the replicas cannot take turns. A leader of an earlier version would run two on a claim of
// the template. And those with claims take turns in any order, while replica 1 has to run its hooks first.
func (p *pod) stopsAtOnce() bool {
	return p.annotations[replica.FirstAnnotation] != "" ||
		p.annotations[replica.ClaimsAnnotation] != "" && p.annotations[replica.InitAnnotation] != ""
}

// setRollout asks for a canary or blue/green update.
func (t *translation) setRollout(s *service, d *appsv1.Deployment) {
	d.Annotations[rollout.UpdateAnnotation] = s.extension.Update
	if _, err := rollout.ParseWay(d.Annotations); err != nil {
		t.refuse(s.key(strategyKey), "%v", err)
	} else if len(s.pod.options.LANs) > 0 {
		t.refuse(s.key(strategyKey), "two versions cannot share an address on the LAN: remove this key, or publish ports instead")
	} else if err := rollout.Possible(d, func(claim string) bool { return !t.onManyMachines(claim) }); err != nil {
		t.refuse(s.key(strategyKey), "two versions cannot run side by side, because %v: remove this key, or the volume", err)
	} else if config := s.deployment().UpdateConfig; config != nil && config.Order == "stop-first" {
		t.refuse(s.key(strategyKey), "it starts the new version first, and %s.order is stop-first: remove one of the two",
			updateKey)
	}
}

func (t *translation) setDaemonStrategy(p *pod, d *appsv1.DaemonSet) {
	s := t.updateOf(p)
	if s.extension.Update != "" {
		t.refuse(s.key(strategyKey), "a global service is updated peer by peer: remove this key, or deploy.mode")
	}
	policy := t.updatePolicyOf(s)
	surge, unavailable := policy.bounds()
	d.Spec.MinReadySeconds = policy.minReady
	d.Spec.UpdateStrategy = appsv1.DaemonSetUpdateStrategy{
		Type:          appsv1.RollingUpdateDaemonSetStrategyType,
		RollingUpdate: &appsv1.RollingUpdateDaemonSet{MaxSurge: surge, MaxUnavailable: unavailable},
	}
}
