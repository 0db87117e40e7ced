package translate

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// unkeptKey is a key of a service that no step reads.
type unkeptKey struct {
	key      string
	severity compose.Severity
	set      func(*service) bool
	message  string
}

// unkeptKeys are held against docs/reference/compose.md by a test.
func unkeptKeys() []unkeptKey {
	return []unkeptKey{
		{"provider", compose.Refusal, func(s *service) bool { return s.Provider != nil },
			"providers are plugins of Docker Compose: create the resource yourself, and give its address to the services"},
		{"models", compose.Refusal, func(s *service) bool { return len(s.Models) > 0 },
			"it needs Docker Model Runner: run a model server as a service, and set its URL in environment"},
		{"use_api_socket", compose.Refusal, func(s *service) bool { return s.UseAPISocket },
			"a cluster has no Docker socket: remove this key, or the service"},
		{"credential_spec", compose.Refusal, func(s *service) bool { return s.CredentialSpec != nil },
			"it is for Windows containers, and all peers run Linux: remove it"},
		{"isolation", compose.Warning, func(s *service) bool { return s.Isolation != "" && s.Isolation != "default" },
			"it has no effect: it is for Windows containers"},
		{"cgroup_parent", compose.Warning, func(s *service) bool { return s.CgroupParent != "" },
			"it has no effect: the peer keeps each pod in a cgroup of its own"},
		{"oom_kill_disable", compose.Warning, func(s *service) bool { return s.OomKillDisable },
			"it has no effect: cgroups of version 2 cannot do that; oom_score_adj makes a kill less likely"},
		{"cpu_shares", compose.Warning, func(s *service) bool { return s.CPUShares != 0 },
			"it has no effect: the weight follows deploy.resources.reservations.cpus"},
		{"cpu_count", compose.Warning, func(s *service) bool { return s.CPUCount != 0 },
			"it has no effect: it is for Windows containers; cpus sets a limit"},
		{"cpu_percent", compose.Warning, func(s *service) bool { return s.CPUPercent != 0 },
			"it has no effect: it is for Windows containers; cpus sets a limit"},
		{"cpu_rt_period", compose.Warning, func(s *service) bool { return s.CPURTPeriod != 0 },
			"it has no effect: cgroups of version 2 have no real-time budget"},
		{"cpu_rt_runtime", compose.Warning, func(s *service) bool { return s.CPURTRuntime != 0 },
			"it has no effect: cgroups of version 2 have no real-time budget"},
		{"mem_swappiness", compose.Warning, func(s *service) bool { return s.MemSwappiness != 0 },
			"it has no effect: cgroups of version 2 have no swappiness; memswap_limit bounds swap"},
		{"blkio_config", compose.Warning, func(s *service) bool { return s.BlkioConfig != nil },
			"it has no effect: disks differ from peer to peer, and their use is not limited"},
		{"storage_opt", compose.Warning, func(s *service) bool { return len(s.StorageOpt) > 0 },
			"it has no effect: what a container writes outside its volumes is not limited"},
		{"deploy.rollback_config", compose.Warning, func(s *service) bool { return s.deployment().RollbackConfig != nil },
			"it has no effect: a rollback goes as deploy.update_config says"},
		{"logging.driver", compose.Warning, func(s *service) bool { return s.Logging != nil && !logsToFiles(s) },
			"it has no effect: the logs stay on the peer, where `rookery compose logs` reads them"},
	}
}

func logsToFiles(s *service) bool {
	return s.Logging != nil && slices.Contains([]string{"", "json-file", "local"}, s.Logging.Driver)
}

// reportUnkept warns of or refuses what the project sets and no step reads.
func (t *translation) reportUnkept() {
	var rotating []*service
	for _, s := range t.services() {
		for _, unkept := range unkeptKeys() {
			if unkept.set(s) {
				t.find(unkept.severity, s.key(unkept.key), "%s", []any{unkept.message})
			}
		}
		if logsToFiles(s) && len(s.Logging.Options) > 0 {
			rotating = append(rotating, s)
		}
		t.reportMisplaced(s.key("deploy")+".", s.deployment().Extensions)
	}
	if len(rotating) > 0 { // once, because files give these options to every service by an anchor
		var names []string
		for _, s := range rotating {
			names = append(names, s.Name)
		}
		t.warn(rotating[0].key("logging.options"), "the peers rotate the logs of %s by their own settings",
			strings.Join(names, ", "))
	}
	for name, network := range t.project.Networks {
		t.reportMisplaced("networks."+name+".", network.Extensions)
	}
	t.reportJobs()
}

func (t *translation) reportMisplaced(prefix string, extensions types.Extensions) {
	if _, set := extensions[extensionKey]; set {
		t.warn(prefix+extensionKey, "it has no effect here: it belongs to a service, a volume or a mount")
	}
}

// reportJobs refuses a job with a schedule, because somebody relies on its runs.
func (t *translation) reportJobs() {
	for _, name := range slices.Sorted(maps.Keys(t.project.Jobs)) {
		if triggers := t.project.Jobs[name].Triggers; triggers != nil && len(triggers.Schedule) > 0 {
			t.refuse("jobs."+name, "scheduled jobs are not run: remove it, and apply a CronJob in the namespace %s", t.plan.Namespace)
		} else {
			t.warn("jobs."+name, "jobs are not run: make it a service with a profile, for `rookery compose run`")
		}
	}
}
