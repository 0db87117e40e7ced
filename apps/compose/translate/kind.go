package translate

import (
	"math"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// The kinds of workloads.
const (
	kindDeployment = "Deployment"
	kindDaemonSet  = "DaemonSet"
	kindJob        = "Job"
)

// The values of deploy.mode.
const (
	modeReplicated = "replicated"
	modeGlobal     = "global"
	modeJob        = "replicated-job"
	modeGlobalJob  = "global-job"
)

// deployment returns the service's key deploy, or an empty one.
func (s *service) deployment() types.DeployConfig {
	if s.Deploy == nil {
		return types.DeployConfig{}
	}
	return *s.Deploy
}

// scaleKey returns the path of the key that sets the service's replicas, or "".
func (s *service) scaleKey() string {
	switch {
	case s.Scale != nil:
		return s.key("scale")
	case s.deployment().Replicas != nil:
		return s.key("deploy.replicas")
	}
	return ""
}

// chooseShape keeps a Deployment's template for one replica or for several, whatever its number is now.
func (t *translation) chooseShape(p *pod) {
	several, known := t.site.Several[p.name]
	if p.several = p.kind == kindDaemonSet || p.replicas > 1; !known || p.kind != kindDeployment || several == p.several {
		return
	}
	if p.several = several; several {
		p.annotations[compose.SeveralAnnotation] = "true"
	} else {
		p.annotations[replica.FirstAnnotation] = ""
	}
}

// chooseKind sets the kind of the pod's workload, and its replicas. A pod is a Job only if all its services are to end.
func (t *translation) chooseKind(p *pod) {
	owner := p.services[0]
	p.kind, p.replicas = kindDeployment, int32(min(owner.GetScale(), math.MaxInt32))
	switch {
	case owner.deployment().Mode == modeGlobal:
		p.kind, p.replicas = kindDaemonSet, 1
	case !slices.ContainsFunc(p.services, func(s *service) bool { return !t.runsToCompletion(s) }):
		p.kind = kindJob
	}
	for _, s := range p.services {
		t.checkMode(s)
		switch key := s.scaleKey(); {
		case key == "":
		case p.kind == kindDaemonSet:
			t.refuse(key, "a global service runs once on each peer: remove this key, or deploy.mode")
		case s.GetScale() != int(p.replicas):
			t.refuse(key, "it runs in the pods of %s, of which there are %d: give both the same number", owner.Name, p.replicas)
		}
	}
}

// runsToCompletion tells whether the service is a job, or another waits for its end. Disabled services count, so that
// a profile changes no workload's kind.
func (t *translation) runsToCompletion(s *service) bool {
	if t.awaited == nil {
		t.awaited = map[string]bool{}
		for _, other := range t.project.AllServices() {
			for name, d := range other.DependsOn {
				t.awaited[name] = t.awaited[name] || d.Condition == types.ServiceConditionCompletedSuccessfully
			}
		}
	}
	return t.awaited[s.Name] || s.deployment().Mode == modeJob
}

func (t *translation) checkMode(s *service) {
	key, p := s.key("deploy.mode"), s.pod
	switch mode := s.deployment().Mode; mode {
	case "", modeReplicated:
	case modeGlobal, modeJob:
		if mode == modeGlobal && p.kind != kindDaemonSet || mode == modeJob && p.kind != kindJob {
			t.refuse(key, "the services that share the pod of %s have to have the same mode", p.services[0].Name)
		} else if mode == modeGlobal && t.runsToCompletion(s) {
			t.refuse(key, "another service waits for its completion, and a global service never completes: remove one of the two")
		}
	case modeGlobalJob:
		t.refuse(key, "no workload runs once on each peer and ends: write %s, or %s with restart: on-failure", modeJob, modeGlobal)
	default:
		t.refuse(key, "there is no mode %q%s", mode, suggestion(mode, []string{modeReplicated, modeGlobal, modeJob}))
	}
}
