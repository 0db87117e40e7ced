package trial

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/node/trial/guest"
)

// Step is one thing that the pod tried.
type Step struct {
	Name  string `json:"name"` // start, or one of package guest
	Found string `json:"found"`
	// Cure is empty if the step has passed.
	Cure string `json:"cure,omitempty"`
	// Fatal says that it has failed, and that no pod does without it.
	Fatal bool `json:"fatal,omitempty"`
}

// Result has the steps that were reached, in their order.
type Result []Step

// Failed returns those that have not passed.
func (r Result) Failed() Result {
	return slices.DeleteFunc(slices.Clone(r), func(s Step) bool { return s.Cure == "" })
}

// Fatal returns the first step without which no pod runs, if one has failed.
func (r Result) Fatal() (Step, bool) {
	if i := slices.IndexFunc(r, func(s Step) bool { return s.Fatal }); i >= 0 {
		return r[i], true
	}
	return Step{}, false
}

// ending is how the container ended.
type ending struct {
	code           int
	stdout, stderr string
}

// killed is the exit code after SIGKILL.
const killed = 137

const denials = "look for denials of SELinux or AppArmor (`journalctl -k -g 'avc|apparmor'`, `ausearch -m avc`)"

func notStarted(why string) Result {
	return Result{{Name: "start", Fatal: true, Found: "a pod cannot be started: " + oneLine(why),
		Cure: "fix the cause in the error; `rookery check` and `podman info` show more, " +
			"and docs/reference/requirements.md says what a machine needs"}}
}

// judge says what the container has shown.
func (m Machine) judge(end ending) Result {
	said := map[string]string{}
	for text := range strings.Lines(end.stdout) {
		var line guest.Line
		if json.Unmarshal([]byte(text), &line) == nil {
			said[line.Step] = oneLine(line.Error)
		}
	}
	_, survived := said[guest.Limit]
	if _, through := said[guest.Signal]; !through || !survived && end.code != killed {
		return notStarted(fmt.Sprintf("its container ended early, with exit code %d. %s", end.code, end.stderr))
	}
	resolved := "it finds a name in /etc/hosts; the cluster's DNS is tried while the peer runs"
	if m.Network != nil {
		resolved = "it resolves a Service's name"
	}
	limited := "it is killed at its memory limit"
	if survived && (m.Host.Unenforced.Memory || m.Host.Unenforced.Swap) { // which is told already, and no new trial changes
		limited, said[guest.Limit] = "it runs without its memory limit, which this kernel cannot enforce", ""
	}
	result := Result{{Name: "start", Found: "a pod of the restricted security level starts"}}
	for _, s := range []struct{ name, passed, failed, cure string }{
		{guest.Mounts, "it reads a ConfigMap, a Secret and resolv.conf, and writes to an emptyDir", "a pod cannot use its mounts",
			denials + ", and at the mount options of the data directory"},
		{guest.Name, resolved, "a pod cannot resolve names",
			"a firewall may drop what pods send to the machine: `rookery check` names the rules that it needs"},
		{guest.Signal, "it signals its child", "a pod cannot signal its own processes", denials},
		{guest.Limit, limited, "memory limits are not enforced",
			"see that Podman may use the memory cgroup: `podman info` lists it under cgroupControllers"},
	} {
		step := Step{Name: s.name, Found: s.passed}
		if why := said[s.name]; why != "" {
			step = Step{Name: s.name, Found: s.failed + ": " + why, Cure: s.cure, Fatal: s.name == guest.Mounts}
		}
		result = append(result, step)
	}
	return result
}

func oneLine(text string) string { return strings.ReplaceAll(strings.TrimSpace(text), "\n", "; ") }
