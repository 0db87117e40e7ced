package translate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
)

const byConstraint = "give the service `deploy.placement.constraints: [node.hostname == PEER]`"

// pathUse is a mount of an absolute path that holds data of one peer, or that no peer has yet.
type pathUse struct {
	user
	path string
	free bool // it gets no home, and only needs a peer that creates the path
}

func (u pathUse) overlaps(path string) bool { return below(u.path, path) || below(path, u.path) }

// rank orders the uses, so that writers follow one that names its peer, and readers follow the writers.
func (u pathUse) rank() int {
	switch {
	case u.mount.ReadOnly:
		return 2
	case u.pod.namedPeer() == "":
		return 1
	}
	return 0
}

// homing is the step that keeps each such path with the peer that has written to it. See [compose.Home].
type homing struct {
	*translation
	groups [][]*pod
}

// findHomes pins the pods of all pathUses. It needs their other pins and rules.
func (t *translation) findHomes() {
	h := homing{t, t.volumeGroups()}
	slices.SortStableFunc(t.pathUses, func(a, b pathUse) int { return a.rank() - b.rank() })
	for _, u := range t.pathUses {
		peers := h.peersFor(u)
		if len(peers) == 0 {
			continue
		}
		u.pod.restrict(peers, u.mount.key)
		if !u.mount.ReadOnly && !u.free {
			t.plan.Homes = t.plan.Homes.With(compose.Home{Path: u.path, Workload: u.pod.name, Peers: peers})
		}
		h.announce(u, peers)
	}
}

// peersFor returns the peers that a use is pinned to; none: it is refused, or nothing is known of the peers.
func (h homing) peersFor(u pathUse) []string {
	home, named := h.home(u), u.pod.namedPeer()
	switch {
	case slices.Contains(home, named):
		return h.stay(u, []string{named})
	case named != "":
		return h.move(u, named)
	case len(home) == 1 || len(home) > 1 && u.pod.replicas > 1:
		return h.stay(u, home)
	case len(h.site.Peers) == 0:
		h.note(u.mount.key, unknownPeers, u.path)
		return nil
	}
	return h.choose(u)
}

func (h homing) home(u pathUse) []string { return h.plan.Homes.Peers(u.path, u.pod.name) }

// stay checks that a use can remain at its home.
func (h homing) stay(u pathUse, home []string) []string {
	if len(h.site.Peers) == 0 {
		return home
	}
	files, allowed, why := h.site.Paths[u.path], h.allowed(u.pod), ""
	switch {
	case len(intersection(home, h.site.Peers)) == 0:
		why = "which has left the cluster"
	case len(files) > 0 && len(intersection(home, holders(files, true))) == 0:
		why = "where it is missing now: mount or create it there"
	case len(allowed) > 0 && len(intersection(home, allowed)) == 0 && u.pod.bindsHere():
		h.refuse(u.mount.key, "--volume mounts a path of this machine, and the data of %s is on %s: run this there",
			u.path, listed(home))
		return nil
	case len(allowed) > 0 && len(intersection(home, allowed)) == 0:
		why = "and the service's other mounts, devices and constraints allow only " + listed(allowed)
	case len(intersection(home, h.holders(u))) == 0 && u.pod.namedPeer() == "":
		h.warn(u.mount.key, "the service stays on %s, where %s is empty, and does not see the files on %s. Mount its "+
			"disk, or to move it, "+byConstraint, listed(home), u.path, listed(h.holders(u)))
	}
	if why != "" {
		h.refuse(u.mount.key, "the data of %s belongs to %s, %s. To move it, copy the files and "+byConstraint,
			u.path, listed(home), why)
		return nil
	}
	for _, other := range h.pathUses {
		if other.path == u.path && u.pod.namedPeer() == "" && len(intersection(home, h.home(other))) == 0 {
			h.warn(u.mount.key, "it has %s on %s, and %s has its own on %s. To share one, merge the files and "+
				byConstraint, u.path, listed(home), other.Name, listed(h.home(other)))
		}
	}
	return home
}

// move gives a use the peer that its constraint names. Those that have shared the files with it go along.
func (h homing) move(u pathUse, to string) []string {
	if len(h.site.Peers) > 0 && !slices.Contains(h.holders(u), to) {
		if slices.Contains(h.site.Peers, to) { // else the constraint is refused
			h.refuse(u.mount.key, "the service is constrained to %s, and the files of %s are on %s: copy them first, "+
				"or change the constraint", to, u.path, listed(h.holders(u)))
		}
		return nil
	}
	from := h.plan.Homes.Of(u.path, u.pod.name).Peers
	if len(from) == 0 || u.mount.ReadOnly {
		return []string{to}
	}
	h.warn(u.mount.key, "the service moves to %s, and uses the %s that is there. Nothing is copied from %s",
		to, u.path, listed(from))
	for _, home := range h.plan.Homes {
		named := slices.ContainsFunc(h.pods, func(p *pod) bool { return p.name == home.Workload && p.namedPeer() != "" })
		if home.Path == u.path && slices.Equal(home.Peers, from) && !named {
			home.Peers = []string{to}
			h.plan.Homes = h.plan.Homes.With(home)
		}
	}
	return []string{to}
}

// choose finds the first home of a path. A use that only reads gets all peers that suit it.
func (h homing) choose(u pathUse) []string {
	files, peers := h.site.Paths[u.path], h.candidates(u)
	prefer := func(these []string) {
		if both := intersection(peers, these); len(both) > 0 {
			peers = slices.Compact(slices.Sorted(slices.Values(both)))
		}
	}
	var near []string
	for _, home := range h.plan.Homes {
		if u.overlaps(home.Path) && !home.Free {
			near = append(near, home.Peers...)
		}
	}
	if u.mount.ReadOnly && len(files) > 0 {
		prefer(intersection(h.allowed(u.pod), near))
		return peers
	}
	for _, other := range h.linked(u) {
		prefer(h.allowed(other.pod))
		prefer(h.candidates(other))
	}
	prefer([]string{h.plan.Creates[u.path]})
	prefer(near)
	if len(peers) > 1 && len(files) > 0 && !files[peers[0]].Empty {
		if !slices.Contains(peers, h.site.Local) {
			h.refuse(u.mount.key, "%s each have their own %s, and it is not known which is current: "+byConstraint+
				". If they are the same, give the mount :ro, or `x-rookery: {shared: true}`", listed(peers), u.path)
			return nil
		}
		h.warn(u.mount.key, "%s each have their own %s: the service uses that of this machine, %s, and stays there. "+
			"For another, "+byConstraint, listed(peers), u.path, h.site.Local)
		return []string{h.site.Local}
	}
	prefer(slices.DeleteFunc(slices.Collect(maps.Keys(h.site.Nodes)), func(peer string) bool {
		return !takesPods(h.site.Nodes[peer])
	}))
	prefer([]string{h.site.Local})
	return peers[:1]
}

func takesPods(node *v1.Node) bool {
	return !node.Spec.Unschedulable && !slices.ContainsFunc(node.Spec.Taints, func(taint v1.Taint) bool {
		return taint.Effect != v1.TaintEffectPreferNoSchedule || taint.Key == v1.TaintNodeDiskPressure
	})
}

// holders are the peers that have the files of a path, or all if none has the path.
func (h homing) holders(u pathUse) []string {
	if files := h.site.Paths[u.path]; len(files) > 0 {
		return holders(files, false)
	}
	return h.site.Peers
}

func (h homing) candidates(u pathUse) []string {
	if home := h.home(u); len(home) > 0 {
		return home
	}
	return h.holders(u)
}

// linked returns u and the uses that share a pod, a claim or files with it, also through others: the nearest first.
func (h homing) linked(u pathUse) []pathUse {
	all, rest := []pathUse{u}, slices.Clone(h.pathUses)
	take := func(is func(pathUse) bool) {
		for _, other := range rest {
			if is(other) {
				all = append(all, other)
			}
		}
		rest = slices.DeleteFunc(rest, is)
	}
	for i := 0; i < len(all); i++ {
		take(func(other pathUse) bool { return slices.Contains(h.groupOf(all[i].pod), other.pod) })
		take(func(other pathUse) bool {
			return other.overlaps(all[i].path) && !(other.mount.ReadOnly && all[i].mount.ReadOnly)
		})
	}
	return all
}

func (h homing) groupOf(p *pod) []*pod {
	return h.groups[slices.IndexFunc(h.groups, func(group []*pod) bool { return slices.Contains(group, p) })]
}

// allowed are the peers that meet the pins and rules of a pod's volume group, as far as their labels are known.
func (h homing) allowed(of *pod) []string {
	peers := h.site.Peers
	for _, p := range h.groupOf(of) {
		peers = slices.DeleteFunc(intersection(p.peers, peers), func(peer string) bool {
			return slices.ContainsFunc(p.rules, func(rule nodeRule) bool {
				if rule.label == v1.LabelHostname {
					return (peer == rule.value) == rule.negated
				}
				node := h.site.Nodes[peer]
				return node != nil && (node.Labels[rule.label] == rule.value) == rule.negated
			})
		})
	}
	return peers
}

// announce tells of a pin, and of a directory that is created for it.
func (h homing) announce(u pathUse, peers []string) {
	if len(h.site.Peers) == 0 || len(h.site.Paths[u.path]) > 0 {
		if len(peers) != len(h.site.Peers) {
			h.note(u.mount.key, "%s pins the service to %s", u.path, listed(peers))
		}
		return
	}
	h.plan.Creates[u.path] = peers[0]
	if _, absent := h.stat(u.path); absent != nil {
		h.note(u.mount.key, "%s does not exist: it is created on %s, and pins the service there", u.path, peers[0])
	} else {
		h.warn(u.mount.key, "%s is on this machine and on no peer: the service gets an empty directory on %s. "+
			"To send it the files, write a relative path", u.path, peers[0])
	}
}

// namedPeer is the peer that a constraint of the files chooses for the pod; "": none does.
func (p *pod) namedPeer() (peer string) {
	for _, s := range p.services {
		for _, text := range s.deployment().Placement.Constraints {
			parts := constraintSyntax.FindStringSubmatch(text)
			if parts != nil && strings.EqualFold(parts[1], "node.hostname") && parts[2] == "==" && !p.bindsHere() {
				peer = cmp.Or(peer, strings.ToLower(parts[3]))
			}
		}
	}
	return peer
}

// bindsHere tells the pod of a `run --volume`. It is constrained to this machine, which must move no home.
func (p *pod) bindsHere() bool { return slices.ContainsFunc(p.services[0].Volumes, ofThisMachine) }

func listed(peers []string) string { return strings.Join(peers, ", ") }
