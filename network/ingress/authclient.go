package ingress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sharing"
)

// resolvedFor is how long the addresses of an auth server's name are used before it is looked up and judged again.
const resolvedFor = 10 * time.Second

// authClient asks auth servers outside of the cluster, and remembers how all auth servers have answered.
type authClient struct {
	outside *http.Transport // checks certificates, and dials only what is under addressesKey
	lookup  func(ctx context.Context, network, name string) ([]netip.Addr, error)
	judge   func(to netip.AddrPort, asker string) (ingress bool, err error)

	mu    sync.Mutex
	known map[authKey]*authState
}

// authKey is the same for Ingresses that ask the same server with the same rights.
type authKey struct{ namespace, url, ingress string }

func (s *authServer) key() authKey {
	if s.Host == "" { // $host is another for each
		return authKey{s.namespace, s.URL, s.ingress}
	}
	return authKey{s.namespace, s.URL, ""}
}

type authState struct {
	addresses []netip.AddrPort // that may be dialled
	ingress   bool             // the name leads to the peers' own ports
	resolved  time.Time

	err     error // of the last attempt to ask it
	asked   time.Time
	probing bool
}

// addressesKey has the []netip.AddrPort that were judged, so that no second lookup can lead elsewhere.
type addressesKey struct{}

func newAuthClient(cfg Config) *authClient {
	return &authClient{
		outside: &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				addresses, _ := ctx.Value(addressesKey{}).([]netip.AddrPort)
				return dialAny(ctx, addresses)
			},
			DisableCompression: true, MaxIdleConnsPerHost: 8, IdleConnTimeout: idleTimeout,
			TLSHandshakeTimeout: handshakeTimeout, MaxResponseHeaderBytes: 256 << 10,
		},
		lookup: net.DefaultResolver.LookupNetIP, known: map[authKey]*authState{},
		judge: func(to netip.AddrPort, asker string) (bool, error) {
			book, err := addressBookOf(cfg)
			if err != nil {
				return false, err
			}
			return book.judge(to, asker)
		},
	}
}

func dialAny(ctx context.Context, addresses []netip.AddrPort) (conn net.Conn, err error) {
	err = errors.New("it has no address")
	for _, to := range addresses {
		if conn, err = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", to.String()); err == nil {
			break
		}
	}
	return conn, err
}

// state is for whoever holds mu.
func (c *authClient) state(s *authServer) *authState {
	if c.known[s.key()] == nil {
		c.known[s.key()] = &authState{}
	}
	return c.known[s.key()]
}

// resolve returns the addresses of an auth server, or that it is behind the proxy itself. One address that may not be
// asked is an error.
func (c *authClient) resolve(ctx context.Context, s *authServer) (addresses []netip.AddrPort, ingress bool, err error) {
	c.mu.Lock()
	known := *c.state(s)
	c.mu.Unlock()
	if time.Since(known.resolved) < resolvedFor {
		return known.addresses, known.ingress, nil
	}
	found, err := c.lookup(ctx, "ip", s.name)
	if err != nil {
		return nil, false, err
	}
	for _, addr := range found {
		to := netip.AddrPortFrom(addr.Unmap(), s.Port)
		own, err := c.judge(to, s.namespace)
		if err != nil {
			return nil, false, err
		}
		addresses, ingress = append(addresses, to), ingress || own
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.state(s)
	state.addresses, state.ingress, state.resolved = addresses, ingress, time.Now()
	return addresses, ingress, nil
}

// surroundingsOf reads the informers' caches whenever it is asked.
func surroundingsOf(cfg Config) surroundings {
	policies := cfg.Informers.Networking().V1().NetworkPolicies()
	return surroundings{
		domain: cfg.Domain, service: newKinds(cfg.Informers).service, shares: sharing.By(cfg.Informers.Core().V1().Namespaces().Lister()),
		isolated: func(namespace string) bool {
			all, err := policies.Lister().NetworkPolicies(namespace).List(labels.Everything())
			return err != nil || slices.ContainsFunc(all, func(p *networkingv1.NetworkPolicy) bool {
				return slices.Contains(p.Spec.PolicyTypes, networkingv1.PolicyTypeIngress)
			})
		},
	}
}

// addressBookOf is that of this moment.
func addressBookOf(cfg Config) (addressBook, error) {
	own, err := net.InterfaceAddrs()
	nodes, nodesErr := cfg.Informers.Core().V1().Nodes().Lister().List(labels.Everything())
	services, servicesErr := cfg.Informers.Core().V1().Services().Lister().List(labels.Everything())
	if err := errors.Join(err, nodesErr, servicesErr); err != nil {
		return addressBook{}, fmt.Errorf("list the cluster's addresses: %w", err)
	}
	peers, owners := map[string]bool{}, addressOwners(services)
	for _, a := range own {
		if network, ok := a.(*net.IPNet); ok {
			peers[network.IP.String()] = true
		}
	}
	for _, n := range nodes {
		for _, a := range n.Status.Addresses {
			peers[a.Address] = true
		}
	}
	return addressBook{
		peer:     func(addr netip.Addr) bool { return peers[addr.String()] },
		service:  func(addr netip.Addr) *corev1.Service { return owners[addr.String()] },
		internal: cfg.Networks, ports: []uint16{cfg.HTTP, cfg.HTTPS}, around: surroundingsOf(cfg),
	}, nil
}

// addressOwners are the Services by the addresses that they hold. One with published ports does not hold those of its
// status: its author can put any address there, another's cluster IP or pod too.
func addressOwners(services []*corev1.Service) map[string]*corev1.Service {
	owners := map[string]*corev1.Service{}
	for _, svc := range services {
		for _, ip := range slices.Concat(svc.Spec.ClusterIPs, svc.Spec.ExternalIPs) {
			owners[ip] = svc
		}
		for _, at := range svc.Status.LoadBalancer.Ingress {
			if !published.Is(svc) {
				owners[at.IP] = svc
			}
		}
	}
	return owners
}
