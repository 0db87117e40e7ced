package translate

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// lifecycle sets when each container starts and starts again, how its health is checked, and its hooks.
func (t *translation) lifecycle() {
	for _, s := range t.services() {
		if s.restart = t.restartOf(s); s.pod.kind != kindJob { // a Job has its own retries
			s.options.Restart = s.restart
		}
		s.options.Healthcheck = t.healthcheckOf(s)
		s.options.PostStart = t.hooks(s, "post_start", s.PostStart)
		s.options.PreStop = t.hooks(s, "pre_stop", s.PreStop)
	}
	for _, s := range t.services() {
		t.setDependencies(s)
	}
}

// restartOf reads deploy.restart_policy, or else restart.
func (t *translation) restartOf(s *service) *podoptions.Restart {
	if policy := s.deployment().RestartPolicy; policy != nil {
		return t.swarmRestart(s, policy)
	}
	switch {
	case s.Restart != "" || s.pod.kind == kindJob:
	case s.isSwarmService():
		t.note(s.key("restart"), `it has keys that only Swarm reads, so it restarts after every exit, as there: `+
			`write restart: "no" if it is to run once`)
		return &podoptions.Restart{Policy: podoptions.RestartAlways}
	case s.deployment().Replicas != nil:
		t.note(s.key("restart"), "without it, a container that exits stays ended, as in Docker Compose. "+
			"Swarm would restart it: for that, write restart: always")
	}
	name, count, counted := strings.Cut(s.Restart, ":")
	attempts, err := strconv.ParseUint(count, 10, 31)
	switch {
	case counted && (err != nil || name != types.RestartPolicyOnFailure):
	case name == "" || name == types.RestartPolicyNo || name == "none" || name == "false":
		return &podoptions.Restart{Policy: podoptions.RestartNo}
	case name == types.RestartPolicyAlways || name == types.RestartPolicyUnlessStopped || name == "any":
		return &podoptions.Restart{Policy: podoptions.RestartAlways}
	case name == types.RestartPolicyOnFailure:
		return &podoptions.Restart{Policy: podoptions.RestartOnFailure, MaxAttempts: int(attempts)}
	}
	t.refuse(s.key("restart"), `%q is not a restart policy: write "no", always, unless-stopped, on-failure or on-failure:3`, s.Restart)
	return nil
}

// isSwarmService tells whether the service has keys that Docker Compose ignores, and so is of a Swarm stack.
func (s *service) isSwarmService() bool {
	d := s.deployment()
	placed := len(d.Placement.Constraints)+len(d.Placement.Preferences) > 0 || d.Placement.MaxReplicas > 0
	return placed || d.Mode == modeGlobal || d.UpdateConfig != nil || d.RollbackConfig != nil || d.EndpointMode != ""
}

func (t *translation) swarmRestart(s *service, policy *types.RestartPolicy) *podoptions.Restart {
	r := &podoptions.Restart{
		MaxAttempts: countOf(policy.MaxAttempts), Window: durationOf(policy.Window), Delay: durationOf(policy.Delay),
	}
	switch policy.Condition {
	case "none", types.RestartPolicyNo:
		r.Policy = podoptions.RestartNo
	case types.RestartPolicyOnFailure:
		r.Policy = podoptions.RestartOnFailure
	case "", "any", types.RestartPolicyAlways, types.RestartPolicyUnlessStopped:
		r.Policy = podoptions.RestartAlways
	default:
		t.refuse(s.key("deploy.restart_policy"), "%q is not a condition: write none, on-failure or any", policy.Condition)
		return nil
	}
	if err := r.Validate(); err != nil {
		t.refuse(s.key("deploy.restart_policy"), "%v", err)
	}
	return r
}

// healthcheckOf is never nil: without the key, the image's own check applies.
func (t *translation) healthcheckOf(s *service) *podoptions.Healthcheck {
	h := s.HealthCheck
	switch {
	case h == nil:
		return &podoptions.Healthcheck{}
	case h.Disable || len(h.Test) > 0 && h.Test[0] == podoptions.TestNone:
		return &podoptions.Healthcheck{Test: []string{podoptions.TestNone}}
	}
	check := &podoptions.Healthcheck{
		Test: h.Test, Interval: durationOf(h.Interval), Timeout: durationOf(h.Timeout), Retries: countOf(h.Retries),
		StartPeriod: durationOf(h.StartPeriod), StartInterval: durationOf(h.StartInterval),
	}
	if err := check.Validate(); err != nil {
		t.refuse(s.key("healthcheck"), "%v", err)
	}
	return check
}

func (t *translation) hooks(s *service, key string, hooks []types.ServiceHook) (all []podoptions.Hook) {
	for _, h := range hooks {
		hook := podoptions.Hook{Command: h.Command, Exec: podoptions.Exec{User: h.User, WorkDir: h.WorkingDir}}
		for _, name := range slices.Sorted(maps.Keys(h.Environment)) {
			if value := h.Environment[name]; value != nil {
				hook.Env = append(hook.Env, name+"="+*value)
			}
		}
		if err := hook.Exec.Validate(); err != nil {
			t.refuse(s.key(key), "%v", err)
		}
		if len(h.Command) == 0 {
			t.refuse(s.key(key), "a hook has no command: write one, or remove the hook")
		}
		if h.Privileged && !s.Privileged {
			t.warn(s.key(key), "a hook has the privileges of its container: if it needs more, add them by cap_add")
		}
		all = append(all, hook)
	}
	return all
}

func durationOf(d *types.Duration) metav1.Duration {
	if d == nil {
		return metav1.Duration{}
	}
	return metav1.Duration{Duration: time.Duration(*d)}
}

func countOf(n *uint64) int {
	if n == nil {
		return 0
	}
	return int(min(*n, math.MaxInt32))
}
