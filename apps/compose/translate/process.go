package translate

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// defaultStopGrace is Docker's; Kubernetes waits 30 s.
const defaultStopGrace = 10 * time.Second

// process says how each container's process is started: its user, privileges, namespaces, limits and devices.
func (t *translation) process() {
	for _, p := range t.pods {
		p.template.Spec.SecurityContext = cmp.Or(p.template.Spec.SecurityContext, &v1.PodSecurityContext{})
		for _, s := range p.services {
			s.container.SecurityContext = &v1.SecurityContext{}
			s.options.Docker, s.options.StopSignal = true, s.StopSignal
			s.options.Init = s.Init != nil && *s.Init
			s.setUser()
			t.setPrivileges(s)
			t.setNamespaces(s)
			t.setTmpfs(s)
			t.setLimits(s)
			t.setDevices(s)
			t.setRuntime(s)
			t.checkProcess(s)
			if *s.container.SecurityContext == (v1.SecurityContext{}) {
				s.container.SecurityContext = nil
			}
		}
		t.setSysctls(p)
		t.shareMemory(p)
		p.setStopGrace()
	}
}

// setUser writes numbers into the security context, and leaves names to the node.
func (s *service) setUser() {
	s.options.Groups = slices.DeleteFunc(slices.Clone(s.GroupAdd), func(group string) bool { return group == "" })
	if s.Umask != nil {
		s.options.Umask = fmt.Sprintf("%04o", *s.Umask)
	}
	if s.User == "" {
		return
	}
	// Either half may be empty, as in "${UID}:${GID}" with variables that are not set. Docker then runs as root.
	user, group, _ := strings.Cut(s.User, ":")
	user = cmp.Or(user, "0")
	uid, gid := numericID(user), numericID(group)
	switch {
	case uid != nil && (gid != nil || group == ""):
		s.container.SecurityContext.RunAsUser, s.container.SecurityContext.RunAsGroup = uid, gid
	case group == "":
		s.options.User = user
	default:
		s.options.User = user + ":" + group
	}
}

// numericID is nil for anything but a valid ID of a user or group.
func numericID(text string) *int64 {
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return nil
	}
	return new(int64(id))
}

// setStopGrace gives the pod the longest grace period of its services.
func (p *pod) setStopGrace() {
	var longest time.Duration
	for _, s := range p.services {
		grace := defaultStopGrace
		if s.StopGracePeriod != nil {
			grace = time.Duration(*s.StopGracePeriod)
		}
		longest = max(longest, grace)
	}
	// With 0 the API would delete a pod at once, and its successor could start while it still runs.
	p.template.Spec.TerminationGracePeriodSeconds = new(max(int64(math.Ceil(longest.Seconds())), 1))
}

func (t *translation) setLimits(s *service) {
	o := &s.options
	for name, u := range s.Ulimits {
		if u == nil {
			continue
		}
		if o.Ulimits == nil {
			o.Ulimits = map[string]podoptions.Ulimit{}
		}
		o.Ulimits[name] = podoptions.Ulimit{Soft: int64(cmp.Or(u.Single, u.Soft)), Hard: int64(cmp.Or(u.Single, u.Hard))}
	}
	o.PidsLimit, o.CPUSet = max(s.PidsLimit, 0), s.CPUSet
	if limits := s.deployment().Resources.Limits; limits != nil && limits.Pids > 0 {
		o.PidsLimit = limits.Pids
	}
	if s.OomScoreAdj != 0 {
		o.OOMScoreAdj = new(int(s.OomScoreAdj))
	}
	switch together, memory := int64(s.MemSwapLimit), s.container.Resources.Limits.Memory().Value(); {
	case together == 0 || together < 0 && memory == 0:
	case memory == 0:
		t.warn(s.key("memswap_limit"), "it has no effect without a memory limit: set mem_limit")
	case together < 0:
		o.Swap = -1
	case together < memory:
		t.refuse(s.key("memswap_limit"), "it counts memory and swap together: raise it to the memory limit or above")
	default:
		o.Swap = together - memory
	}
}

// checkProcess refuses by key what admission would refuse of the service's options.
func (t *translation) checkProcess(s *service) {
	name := s.container.Name
	options := podoptions.Options{Containers: map[string]*podoptions.Container{name: {Process: s.options.Process}}}
	for _, err := range options.Validate(nil, &v1.PodSpec{Containers: []v1.Container{s.container}}) {
		if value := fmt.Sprint(err.BadValue); value == "{}" { // omitted
			t.refuse(s.key(keyOfOption(err.Field)), "%s", err.Detail)
		} else {
			t.refuse(s.key(keyOfOption(err.Field)), "%q: %s", value, err.Detail)
		}
	}
	for _, option := range options.WithoutRawSockets().BeyondBaseline() {
		t.beyondBaseline(s.key(keyOfOption(option)))
	}
}

// confined tells whether the project's namespace enforces the Pod Security Standard "baseline" or "restricted".
func (t *translation) confined() bool {
	return t.site.PodSecurity != "" && t.site.PodSecurity != "privileged"
}

// beyondBaseline refuses the key at path if the namespace does not allow what it gives.
func (t *translation) beyondBaseline(path string) {
	if t.confined() {
		t.refuse(path, "the namespace %s enforces the Pod Security level %q, which forbids this: remove it, or have "+
			"the label pod-security.kubernetes.io/enforce changed", t.plan.Namespace, t.site.PodSecurity)
	}
}

// keyOfOption is the key of a service from which an option comes, such as group_add for containers[web].groups.
func keyOfOption(option string) string {
	_, name, _ := strings.Cut(option, "].")
	return cmp.Or(map[string]string{
		"groups": "group_add", "stopSignal": "stop_signal", "shmSize": "shm_size", "cdiDevices": "devices",
		"deviceRules": "device_cgroup_rules", "seccomp": "security_opt", "unmaskPaths": "security_opt",
		"hostCgroups": "cgroup", "pidsLimit": "pids_limit", "swap": "memswap_limit", "oomScoreAdj": "oom_score_adj",
	}[name], name)
}
