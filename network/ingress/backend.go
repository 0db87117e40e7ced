package ingress

import (
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/reach"
	"github.com/rundigitalplatform/rookery/network/balance"
)

// backend is a port of a Service: where it answers now.
type backend struct {
	service   string // NAMESPACE/NAME:PORT, for people
	protocol  protocol
	sticky    bool // sessionAffinity ClientIP
	endpoints []*endpoint
	shares    *shares // between groups of them; nil: all are alike
	tls       *trust  // of a BackendTLSPolicy; nil: none, and the protocol says all
}

// shares give groups of endpoints exact parts of the requests.
type shares struct {
	told  func(group string, failed bool) // may be nil
	turns []string                        // the groups of the next requests
	next  atomic.Uint64
	of    map[*endpoint]string // their groups
}

// newShares returns nil if no group with a weight has an endpoint.
func newShares(split *balance.Split, of map[*endpoint]string) *shares {
	there := map[string]int{}
	for _, group := range of {
		if w := split.Weights[group]; w > 0 {
			there[group] = w
		}
	}
	if len(there) == 0 {
		return nil
	}
	s := &shares{told: split.Answered, turns: balance.Turns(there), of: of}
	s.next.Store(rand.Uint64N(balance.Slots)) // tables are made anew often, and not every one begins with the same group
	return s
}

// turn leaves the endpoints of the group that has this request. A client with session affinity has the same one each time.
func (s *shares) turn(all []*endpoint, seed maphash.Seed, sticky bool, client string) []*endpoint {
	n := s.next.Add(1)
	if sticky {
		n = maphash.String(seed, client)
	}
	group := s.turns[n%uint64(len(s.turns))]
	return slices.DeleteFunc(slices.Clone(all), func(e *endpoint) bool { return s.of[e] != group })
}

// endpoint is an address and port of a pod. It outlives the tables that name it.
type endpoint struct {
	addr    string
	pending atomic.Int64 // requests under way
}

// pick chooses an endpoint that is not in tried: the less busy one of two; with session
// affinity always the same one for a client while it is there. nil if there is none.
func (b *backend) pick(seed maphash.Seed, client string, tried []*endpoint) *endpoint {
	left := b.endpoints
	if len(tried) > 0 {
		left = slices.DeleteFunc(slices.Clone(left), func(e *endpoint) bool { return slices.Contains(tried, e) })
	}
	if b.shares != nil {
		if group := b.shares.turn(left, seed, b.sticky, client); len(group) > 0 {
			left = group
		}
	}
	if len(left) == 0 {
		return nil
	}
	if b.sticky {
		// Rendezvous hashing: an endpoint that goes moves its own clients only.
		return slices.MaxFunc(left, func(x, y *endpoint) int {
			hx, hy := maphash.String(seed, client+" "+x.addr), maphash.String(seed, client+" "+y.addr)
			if hx < hy {
				return -1
			}
			return 1
		})
	}
	x, y := left[rand.IntN(len(left))], left[rand.IntN(len(left))]
	if y.pending.Load() < x.pending.Load() {
		return y
	}
	return x
}

// finder finds backends in the cluster's objects.
type finder struct {
	service func(namespace, name string) *corev1.Service
	slices  func(namespace, service string) []*discoveryv1.EndpointSlice
	alive   func(node string) bool
	reached func(node string) bool               // nil: all are
	split   func(*corev1.Service) *balance.Split // nil: of no Service
	known   map[string]*endpoint                 // of the table before, by address
	found   map[string]*endpoint
	dead    map[string]bool // addresses of endpoints on dead nodes
	done    map[string]*backend
}

// find returns the backend that ref names. It is not nil, also with an error: then it
// has no endpoints.
func (f *finder) find(namespace string, ref networkingv1.IngressBackend, p protocol) (*backend, error) {
	if ref.Service == nil {
		return &backend{service: "none"}, errors.New("backends other than Services are not supported")
	}
	port := ref.Service.Port.Name
	if port == "" {
		port = strconv.Itoa(int(ref.Service.Port.Number))
	}
	name := namespace + "/" + ref.Service.Name + ":" + port
	key := name + " " + string(p)
	if b := f.done[key]; b != nil {
		return b, nil
	}
	b := &backend{service: name, protocol: p}
	svc := f.service(namespace, ref.Service.Name)
	if svc == nil {
		return b, fmt.Errorf("there is no Service %s/%s", namespace, ref.Service.Name)
	}
	if svc.Spec.Type == corev1.ServiceTypeExternalName {
		return b, fmt.Errorf("the Service %s/%s is an ExternalName, which has no endpoints; use one without a selector and EndpointSlices", namespace, ref.Service.Name)
	}
	i := slices.IndexFunc(svc.Spec.Ports, func(sp corev1.ServicePort) bool {
		return ref.Service.Port.Name != "" && sp.Name == ref.Service.Port.Name || ref.Service.Port.Name == "" && sp.Port == ref.Service.Port.Number
	})
	if i < 0 {
		return b, fmt.Errorf("the Service %s/%s has no port %s", namespace, ref.Service.Name, port)
	}
	b.sticky = svc.Spec.SessionAffinity == corev1.ServiceAffinityClientIP
	if b.protocol == "" {
		b.protocol = portProtocol(svc.Spec.Ports[i])
	}
	var split *balance.Split
	if f.split != nil {
		split = f.split(svc)
	}
	groups := map[*endpoint]string{}
	b.endpoints = f.endpoints(namespace, ref.Service.Name, svc.Spec.Ports[i].Name, func(e *endpoint, ep discoveryv1.Endpoint) {
		if split != nil {
			groups[e] = split.Group(ep)
		}
	})
	if split != nil {
		maps.DeleteFunc(groups, func(e *endpoint, _ string) bool { return !slices.Contains(b.endpoints, e) })
		b.shares = newShares(split, groups)
	}
	f.done[key] = b
	return b, nil
}

// portProtocol reads appProtocol (KEP-3726).
func portProtocol(p corev1.ServicePort) protocol {
	if p.AppProtocol != nil {
		switch *p.AppProtocol {
		case "kubernetes.io/h2c", "grpc":
			return protocolH2C
		case "https", "HTTPS":
			return protocolHTTPS
		}
	}
	return protocolHTTP
}

// endpoints are the ready ones on living nodes; if there is none, those that terminate but still serve. each is called for
// all of both.
func (f *finder) endpoints(namespace, service, port string, each func(*endpoint, discoveryv1.Endpoint)) []*endpoint {
	var ready, serving []*endpoint
	of := f.slices(namespace, service)
	used := reach.Nodes(of, f.alive, f.reached)
	for _, slice := range of {
		for _, p := range slice.Ports {
			if p.Port == nil || ptr.Deref(p.Name, "") != port || p.Protocol != nil && *p.Protocol != corev1.ProtocolTCP {
				continue
			}
			for _, ep := range slice.Endpoints {
				for _, ip := range ep.Addresses {
					addr := net.JoinHostPort(ip, strconv.Itoa(int(*p.Port)))
					switch c := ep.Conditions; {
					case ep.NodeName != nil && !f.alive(*ep.NodeName):
						f.dead[addr] = true
					case ep.NodeName != nil && !used(*ep.NodeName): // its connections stay: another Service may have only it
					case c.Ready == nil || *c.Ready:
						ready = f.add(ready, addr)
						each(f.found[addr], ep)
					case ptr.Deref(c.Serving, false) && ptr.Deref(c.Terminating, false):
						serving = f.add(serving, addr)
						each(f.found[addr], ep)
					}
				}
			}
		}
	}
	if len(ready) > 0 {
		return ready
	}
	return serving
}

// add appends the endpoint of an address once: a pod may be in two slices while they are rewritten.
func (f *finder) add(to []*endpoint, addr string) []*endpoint {
	ep := f.found[addr]
	if ep == nil {
		if ep = f.known[addr]; ep == nil {
			ep = &endpoint{addr: addr}
		}
		f.found[addr] = ep
	}
	if slices.Contains(to, ep) {
		return to
	}
	return append(to, ep)
}
