package published

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// AllowAnnotation is on a Namespace: the [Allowance] of its users and Sources. Only an administrator may extend it.
const AllowAnnotation = "rookery.io/allow-ports"

// NotAllowed is the type of the cause with which the API refuses ports that the [Allowance] of their namespace lacks.
const NotAllowed = "PortsNotAllowed"

// Allowance lists ports that may be published, at any address.
type Allowance []Port

// ParseAllowance reads a list such as "8090,53/udp,5000-5010/tcp". With an error, nothing is allowed.
func ParseAllowance(list string) (all Allowance, _ error) {
	protocols := []corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP, corev1.ProtocolSCTP}
	for _, text := range strings.Fields(strings.ReplaceAll(list, ",", " ")) {
		numbers, protocol, _ := strings.Cut(text, "/")
		from, to, isRange := strings.Cut(numbers, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(from, 10, 16)
		last, err2 := strconv.ParseUint(to, 10, 16)
		port := One(corev1.Protocol(strings.ToUpper(protocol)), int32(first))
		if cmp.Or(err1, err2) != nil || first == 0 || last < first || !slices.Contains(protocols, port.Protocol) {
			return nil, fmt.Errorf("%q is not a port: write it like 8090, 53/udp or 5000-5010/tcp", text)
		}
		port.Last = uint16(last)
		all = append(all, port)
	}
	return all, nil
}

// Lacks returns what has to be added for these ports to be allowed.
func (a Allowance) Lacks(ports []Port) (more Allowance) {
	for _, p := range ports {
		covers := func(o Port) bool { return o.Protocol == p.Protocol && o.First <= p.First && p.Last <= o.Last }
		if !slices.ContainsFunc(a, covers) && !slices.ContainsFunc(more, covers) {
			more = append(more, Port{Protocol: p.Protocol, First: p.First, Last: p.Last})
		}
	}
	return more
}

// String is the value of [AllowAnnotation].
func (a Allowance) String() string {
	texts := make([]string, len(a))
	for i, port := range a {
		texts[i] = port.String()
	}
	return strings.Join(texts, ",")
}
