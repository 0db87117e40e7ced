package podman

import (
	"cmp"

	"github.com/containers/podman/v4/pkg/specgen"
	spec "github.com/opencontainers/runtime-spec/specs-go"
)

// limitPids sets a container's pids.max to the lower of its own limit and [Config.PidsLimit]; 0 is none. Where nothing
// is said, Podman sets that of containers.conf, 2048, which a database or a JVM with many threads exceeds.
func (r *Runtime) limitPids(g *specgen.SpecGenerator, own int64) {
	// Without the controller the OCI runtime refuses any value; `rookery check` says that it is missing.
	if groups, err := r.cgroups(); err == nil && groups.unenforced.Processes {
		return
	}
	if g.ResourceLimits == nil {
		g.ResourceLimits = &spec.LinuxResources{}
	}
	limit := cmp.Or(r.pids, -1)
	if own > 0 && (limit < 0 || own < limit) {
		limit = own
	}
	g.ResourceLimits.Pids = &spec.LinuxPids{Limit: limit}
}
