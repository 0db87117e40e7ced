package translate

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/published"
)

// The ports of which an entry without a published one gets one: above those that Linux gives to clients.
const firstFreePort, lastFreePort = 61000, 65535

// mapping is an entry of `ports`, or many that make a range.
type mapping struct {
	service *service
	host    published.Port
	target  uint16 // of host.First
	// choice: only one port of host is to be published, any that is free.
	choice      bool
	local       bool // mode: host
	appProtocol string
}

// neededPorts are those that the project publishes, or may.
func neededPorts(project *types.Project) (ports []published.Port) {
	for _, name := range project.ServiceNames() {
		mappings, _ := parseMappings(project.Services[name].Ports) // the translation refuses the others
		for _, m := range mappings {
			if !slices.Contains(ports, m.host) {
				ports = append(ports, m.host)
			}
		}
	}
	return ports
}

// parseMappings returns the entries that can be read, sorted, with long runs as ranges: the loader has made an entry of
// each port of a range.
func parseMappings(entries []types.ServicePortConfig) (all []mapping, errs []error) {
	var singles []mapping
	for _, entry := range entries {
		if m, err := parseMapping(entry); err != nil {
			errs = append(errs, err)
		} else {
			singles = append(singles, m)
		}
	}
	slices.SortStableFunc(singles, compareMappings)
	singles = slices.Compact(singles)
	for len(singles) > 0 {
		n := 1
		for n < len(singles) && singles[n].follows(singles[n-1]) {
			n++
		}
		if n > longestList {
			singles[0].host.Last = singles[n-1].host.Last
			all = append(all, singles[0])
		} else {
			all = append(all, singles[:n]...)
		}
		singles = singles[n:]
	}
	return all, errs
}

// follows tells whether m is the next port after prev, and both lead to their own numbers.
func (m mapping) follows(prev mapping) bool {
	next := prev
	next.host.First, next.host.Last, next.target = prev.target+1, prev.target+1, prev.target+1
	return m == next && !m.choice && prev.target == prev.host.First
}

func parseMapping(entry types.ServicePortConfig) (m mapping, err error) {
	m = mapping{target: uint16(entry.Target), local: entry.Mode == "host", appProtocol: entry.AppProtocol}
	m.host.Protocol = v1.Protocol(strings.ToUpper(cmp.Or(entry.Protocol, "tcp")))
	switch {
	case entry.Target == 0 || entry.Target > 65535:
		return m, fmt.Errorf("target %d is not a port from 1 to 65535", entry.Target)
	case !slices.Contains([]v1.Protocol{v1.ProtocolTCP, v1.ProtocolUDP, v1.ProtocolSCTP}, m.host.Protocol):
		return m, fmt.Errorf("protocol %q is none of tcp, udp and sctp", entry.Protocol)
	case !slices.Contains([]string{"", "ingress", "host"}, entry.Mode):
		return m, fmt.Errorf("mode %q is neither ingress nor host", entry.Mode)
	case m.appProtocol != "" && len(validation.IsQualifiedName(m.appProtocol)) > 0:
		return m, fmt.Errorf("app_protocol %q is not a name such as http", m.appProtocol)
	}
	if text := strings.Trim(entry.HostIP, "[]"); text != "" {
		addr, err := netip.ParseAddr(text)
		if err != nil || !published.Possible(addr) {
			return m, fmt.Errorf("host_ip %q is not an address such as 127.0.0.1 or 192.168.1.10", entry.HostIP)
		}
		m.host.Addr = addr.Unmap()
	}
	m.host.First, m.host.Last, err = parsePublished(entry.Published)
	m.choice = m.host.First != m.host.Last
	return m, err
}

// parsePublished reads a port or a range of them; nothing, or 0, is the range of free ports.
func parsePublished(text string) (first, last uint16, err error) {
	if text == "" || text == "0" {
		return firstFreePort, lastFreePort, nil
	}
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	a, err1 := strconv.ParseUint(from, 10, 16)
	b, err2 := strconv.ParseUint(to, 10, 16)
	if err1 != nil || err2 != nil || a == 0 || b < a {
		return 0, 0, fmt.Errorf("published %q is neither a port from 1 to 65535 nor a range such as 8000-8010", text)
	}
	return uint16(a), uint16(b), nil
}

// choosePorts gives each mapping with a choice a port that neither the project nor a holder on a peer has. It is the
// same at each `up` unless somebody else takes it.
func (t *translation) choosePorts(all []mapping) []mapping {
	var taken []published.Port
	for _, m := range all {
		if !m.choice {
			taken = append(taken, m.host)
		}
	}
	for _, machine := range t.site.Ports {
		for _, h := range machine.Holders {
			if h.Namespace != t.plan.Namespace {
				taken = append(taken, h.Port)
			}
		}
	}
	for i, m := range all {
		if !m.choice {
			continue
		}
		port, ok := freePort(m.host, fmt.Sprint(t.plan.Namespace, "/", m.service.Name, "/", m.target), taken)
		if !ok {
			t.refuse(m.service.key("ports"), "no port of %s is free for target %d: name other ones", m.host, m.target)
			continue
		}
		all[i].host, all[i].choice, taken = port, false, append(taken, port)
	}
	return slices.DeleteFunc(all, func(m mapping) bool { return m.choice })
}

// freePort is the first port of a range that the file names, as in Docker. Among the free ports the search begins
// where the seed says, so that projects keep clear of each other also where the peers cannot be asked.
func freePort(of published.Port, seed string, taken []published.Port) (published.Port, bool) {
	size, start := uint32(of.Last-of.First)+1, uint32(0)
	if of.First == firstFreePort && of.Last == lastFreePort {
		hash := fnv.New32a()
		hash.Write([]byte(seed))
		start = hash.Sum32() % size
	}
	for i := range size {
		port := of
		port.First = of.First + uint16((start+i)%size)
		port.Last = port.First
		if _, clash := port.OverlapAny(taken); !clash {
			return port, true
		}
	}
	return of, false
}
