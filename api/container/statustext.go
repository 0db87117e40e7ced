package container

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/health"
)

// StatusText returns the column STATUS of `docker ps`.
func (c Container) StatusText(now time.Time) string {
	since := units.HumanDuration(now.Sub(c.Since))
	switch {
	case c.Unreachable && c.Up():
		return fmt.Sprintf("Unknown (%s)", c.Reason)
	case c.State == Paused && c.Since.IsZero():
		return "Up (Paused)"
	case c.State == Running && c.Fenced, c.State == Paused:
		return fmt.Sprintf("Up %s (Paused)", since)
	case c.State == Running && c.Health == Starting:
		return fmt.Sprintf("Up %s (health: starting)", since)
	case c.State == Running && c.Health != "":
		return fmt.Sprintf("Up %s (%s)", since, c.Health)
	case c.State == Running:
		return "Up " + since
	case c.State == Restarting:
		return fmt.Sprintf("Restarting (%d) %s ago", c.ExitCode, since)
	case c.State == Exited && c.Pod == nil && c.Since.IsZero():
		return "Exited (stopped)"
	case c.State == Exited:
		return fmt.Sprintf("Exited (%d) %s ago", c.ExitCode, since)
	case c.State == Removing:
		return "Removal In Progress"
	case c.Reason != "":
		return fmt.Sprintf("Created (%s)", strings.Join(strings.Fields(c.Reason), " "))
	}
	return "Created"
}

// Start returns the verdict on a container that has a pod and has not started, in a Compose user's words.
func (c Container) Start() health.Start {
	start := health.OfStart(c.Pod, c.Spec.Name)
	if peers := pinnedTo(c.Pod); start.Unplaced && peers != nil && strings.Contains(start.Why, "untolerated taint") {
		start.Why = "waits for " + strings.Join(peers, " or ") + ", to which it is pinned: see `rookery status`"
	}
	return start
}

// pinnedTo returns the peers to which a pod's affinity restricts it by name, or nil.
func pinnedTo(pod *v1.Pod) []string {
	affinity := pod.Spec.Affinity
	if affinity == nil || affinity.NodeAffinity == nil || affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return nil
	}
	for _, term := range affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		if i := slices.IndexFunc(term.MatchExpressions, func(rule v1.NodeSelectorRequirement) bool {
			return rule.Key == v1.LabelHostname && rule.Operator == v1.NodeSelectorOpIn
		}); i >= 0 {
			return term.MatchExpressions[i].Values
		}
	}
	return nil
}
