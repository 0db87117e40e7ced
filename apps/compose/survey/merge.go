package survey

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/published"
)

// cluster is the path of findings that are about no key.
const cluster = "cluster"

// merge fills the site, and updates the record. What a peer has not told is taken from the record, so that its absence
// changes no pin.
func (s *Survey) merge(answers []facts.Peer) {
	machines := map[string]machine{}
	s.Site.Ports, s.Site.Answering = map[string]published.Machine{}, map[netip.Addr]string{}
	for _, p := range answers {
		m, recorded := s.record.Machines[p.Name]
		if p.Answered() {
			m = m.updated(p, s.options.Needs)
		}
		if p.Answered() || recorded {
			machines[p.Name] = m
		}
		if p.Answered() && p.Unknown[facts.Ports] == "" {
			s.Site.Ports[p.Name] = p.Ports
		}
		for addr, mac := range p.Answering {
			if _, known := s.Site.Answering[addr]; !known || mac == "" { // the holder knows best
				s.Site.Answering[addr] = mac
			}
		}
		s.Site.Peers = append(s.Site.Peers, p.Name)
	}
	s.tellGaps(answers)
	for _, path := range s.options.Needs.Paths {
		s.keepHolders(machines, path)
	}
	s.record.Machines = machines
	s.fill()
}

// keepHolders leaves a directory with the peers that had files in it, while no peer has any: their disks may not be
// mounted, and the service must not begin anew elsewhere. It needs the record as it was.
func (s *Survey) keepHolders(now map[string]machine, path string) {
	filled := func(m machine) bool { return m.Paths[path] != nil && !m.Paths[path].Empty }
	live := s.record.Folders.Sources[path] // its files are in a volume
	if live.Path != "" && live.Stays == "" || slices.ContainsFunc(slices.Collect(maps.Values(now)), filled) {
		return
	}
	for _, peer := range slices.Sorted(maps.Keys(now)) {
		before := s.record.Machines[peer]
		if !filled(before) || !before.Paths[path].Type.IsDir() {
			continue
		}
		if now[peer].Paths[path] == nil && !slices.Contains(s.record.Created, path) {
			s.find(compose.Warning, cluster, "the peer %s had files in %s, which is gone. Its services wait for it: "+
				"mount its disk there, or create the directory to begin empty", peer, path)
		}
		now[peer].Paths[path] = before.Paths[path]
	}
}

// updated has the peer's answers, and what was known of all that it has not answered or was not asked.
func (m machine) updated(p facts.Peer, needs compose.Needs) machine {
	out := machine{Paths: map[string]*facts.File{}, Devices: map[string]bool{}}
	maps.Copy(out.Paths, m.Paths)
	maps.Copy(out.Devices, m.Devices)
	for _, path := range needs.Paths {
		if file, found := p.Paths[path]; found {
			out.Paths[path] = &file
		} else if p.Unknown[path] == "" {
			out.Paths[path] = nil
		}
	}
	for _, name := range needs.Devices {
		if p.Unknown[name] == "" {
			out.Devices[name] = slices.Contains(p.Devices, name)
		}
	}
	return out
}

// knows tells whether the peer has ever been asked for all of these paths and devices.
func (m machine) knows(needs compose.Needs) bool {
	return !slices.ContainsFunc(needs.Paths, func(path string) bool { _, asked := m.Paths[path]; return !asked }) &&
		!slices.ContainsFunc(needs.Devices, func(name string) bool { _, asked := m.Devices[name]; return !asked })
}

// fill sets the site's paths and devices from the record, for the site's peers.
func (s *Survey) fill() {
	s.Site.Paths, s.Site.Devices = map[string]compose.HostPath{}, map[string][]string{}
	if slices.Contains(s.Site.Peers, s.options.Local) {
		s.Site.Local = s.options.Local
	}
	for _, path := range s.options.Needs.Paths {
		s.Site.Paths[path] = compose.HostPath{}
		for _, peer := range s.Site.Peers {
			if file := s.record.Machines[peer].Paths[path]; file != nil {
				s.Site.Paths[path][peer] = *file
			}
		}
		if len(s.Site.Paths[path]) == 0 && !slices.Contains(s.record.Created, path) {
			s.record.Created = append(s.record.Created, path)
		}
	}
	s.Site.Created = s.record.Created
	for _, name := range s.options.Needs.Devices {
		s.Site.Devices[name] = slices.DeleteFunc(slices.Clone(s.Site.Peers), func(peer string) bool {
			return !s.record.Machines[peer].Devices[name]
		})
	}
}

// recall fills the site from the record alone, if that has all that the project needs.
func (s *Survey) recall() {
	for _, m := range s.record.Machines {
		if !m.knows(s.options.Needs) {
			return
		}
	}
	if s.Site.Peers = slices.Sorted(maps.Keys(s.record.Machines)); len(s.Site.Peers) > 0 {
		s.fill()
	}
}

// tellGaps reports what peers could not check. It needs the record as it was.
func (s *Survey) tellGaps(answers []facts.Peer) {
	for _, p := range answers {
		m := s.record.Machines[p.Name]
		switch {
		case p.Answered():
			for _, key := range slices.Sorted(maps.Keys(p.Unknown)) {
				s.find(compose.Warning, cluster, "the peer %s could not check %s: %s", p.Name, key, p.Unknown[key])
			}
		case !m.knows(s.options.Needs):
			s.find(compose.Warning, cluster, "the peer %s was not checked (%s), and counts as one without the project's paths "+
				"and devices: run `up` again when it is back", p.Name, p.Away)
		}
	}
}

// tellUnasked says what was not checked because the peers were not asked.
func (s *Survey) tellUnasked() {
	if errors.Is(s.unasked, facts.ErrNotRookery) {
		s.find(compose.Refusal, cluster, "the server is not Rookery, and would start containers without the project's settings")
		return
	}
	if s.options.Unasked && len(s.catalog.Choices) == 0 { // [Survey.Declare] sees to its images
		if all := slices.Concat(s.options.Needs.Paths, s.options.Needs.Devices); len(all) > 0 {
			s.find(compose.Warning, cluster, "a namespace's Source cannot check which peers have %s: unless all do, "+
				"name the peer in deploy.placement.constraints", strings.Join(all, ", "))
		}
		return
	}
	images := "tags may differ between peers, and VOLUMEs get no claims"
	if len(s.catalog.Choices) > 0 {
		images = "those of an administrator's last `up` stay"
	}
	why := s.unasked.Error()
	if s.options.Unasked {
		why = "the Source has no rights in the whole site"
	}
	s.find(compose.Warning, cluster, "the peers were not asked, because %v. Not checked: their paths, "+
		"devices, ports and images (%s)", why, images)
}
