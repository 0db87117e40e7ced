package ingress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
	"github.com/rundigitalplatform/rookery/network/balance"
)

const (
	// ControllerName is the spec.controller of IngressClasses that this package serves.
	ControllerName = "rookery.io/ingress"
	// ClassName is the IngressClass that [Status] makes.
	ClassName = "rookery"
	// PortsAnnotation is on the Node of each peer that serves Ingresses: its ports, separated by commas.
	PortsAnnotation = "ingress.rookery.io/ports"
	// GatewayPortsAnnotation is there for the ports of Gateways with addresses of their own: node ports of their Services.
	GatewayPortsAnnotation = "gateway.rookery.io/ports"

	defaultTimeout = time.Minute
)

// Config is what a [Proxy] and a [Status] are made from. It is copied.
type Config struct {
	// HTTP and HTTPS are the ports; 0 means that there is none. The proxy listens on all addresses.
	HTTP, HTTPS uint16
	// Faults is told what cannot be served. nil: only Events and the log say it.
	Faults *Faults
	// Node is this peer's.
	Node string
	// Client writes Events, the Node's annotation and Ingresses' status, and reads Secrets. Required.
	Client kubernetes.Interface
	// Informers are the process's; StartInformers starts what was asked of them later. Required.
	Informers      informers.SharedInformerFactory
	StartInformers func()
	// Slices are the EndpointSlices of a Service, from memory: it is called for each table.
	// Required for the Proxy.
	Slices func(namespace, service string) []*discoveryv1.EndpointSlice
	// Alive says whether a node's endpoints may be used, Changed gets a value when its answers
	// change. nil means that all live.
	Alive   func(node string) bool
	Changed <-chan struct{}
	// Reached tells whether packets get to a living node's pods. If not, its endpoints are used only where no other is
	// ready. nil: they do. It must not block; Changed tells that it answers anew.
	Reached func(node string) bool
	// Split says how a Service divides its connections between groups of endpoints, nil for not at all; nil: none
	// does. Changed tells that it answers anew.
	Split func(*corev1.Service) *balance.Split
	// AwaitGateway blocks until there is an object of the Gateway API that matters, or ctx ends; Objects makes a client for
	// its kinds. nil: there are no Gateways.
	AwaitGateway func(ctx context.Context) error
	Objects      func() (dynamic.Interface, error)
	// HasGateways tells whether AwaitGateway would return at once. The ports then open when they are read. nil: it would not.
	HasGateways func() bool
	// HoldPorts is called before a proxy that ends closes its ports, to have their clients wait for the next one. That
	// one calls ReleasePorts when it has opened its own. Both nil: clients are refused in between.
	HoldPorts    func(ctx context.Context, ports []uint16) error
	ReleasePorts func(ctx context.Context) error
	// Listening is told which of HTTP and HTTPS are open, once each has been tried, and again whenever that may have
	// changed. It must not block, and may be nil.
	Listening func(ports []uint16)
	// SiteAddresses stand in the status of Ingresses in place of the peers', if there are any. Changed tells that it
	// answers anew. It may be nil.
	SiteAddresses func() []netip.Addr
	// SiteNames are the site's own host names and addresses, in lower case. No namespace that was given to users is served
	// at them. It is called for each table. nil: nothing is reserved.
	SiteNames func() ([]string, error)
	// BalancerClass is the load balancer's that gives each Gateway an address of its own; "": they all have the peers'.
	BalancerClass string
	// Hidden says that a node cannot be dialled from outside (NAT, a firewall). nil means that all can.
	Hidden func(node string) bool
	// Issue makes a certificate of one of our own CAs, good for 90 days at least, for names and addresses. Required for the Proxy.
	Issue func(names []string, addrs []netip.Addr) (*tls.Certificate, error)
	// Issued tells whether the CA of now has issued a certificate; another one is made anew. nil: it has issued all.
	Issued func(*x509.Certificate) bool
	// Source is the address under which an endpoint is asked; not valid: the kernel chooses. nil: it always does.
	Source func(endpoint netip.Addr) netip.Addr
	// Domain is that of the cluster's DNS, and Networks are those of its pods and Services: they say what an auth-url names.
	Domain   string
	Networks []netip.Prefix
	// TrustedProxies are the networks from which X-Forwarded-For is believed: to endpoints,
	// in the access log, and for affinity.
	TrustedProxies []netip.Prefix
	// Timeout is how long an endpoint may take until its response begins, and a client
	// between two parts of its request. 0 means a minute. Annotations may say otherwise.
	Timeout time.Duration
	// MaxBody bounds requests' bodies in bytes. 0 means no bound. Annotations may say otherwise.
	MaxBody int64
	// ACME issues certificates for Ingresses that ask for it. The zero value: nobody does.
	ACME ACME
	// Metrics count requests; nil means that nobody reads them.
	Metrics *Metrics
	// Access gets a record for each request. nil means none.
	Access *slog.Logger
	Logger *slog.Logger // required
	// Sockets are those that the proxy listens on; nil: the kernel's.
	Sockets sockets.Stack
}

func (c Config) withDefaults() Config {
	if c.Slices == nil {
		c.Slices = func(string, string) []*discoveryv1.EndpointSlice { return nil }
	}
	if c.Alive == nil {
		c.Alive = func(string) bool { return true }
	}
	if c.Hidden == nil {
		c.Hidden = func(string) bool { return false }
	}
	if c.Source == nil {
		c.Source = func(netip.Addr) netip.Addr { return netip.Addr{} }
	}
	if c.Metrics == nil {
		c.Metrics = NewMetrics()
	}
	if c.Timeout == 0 {
		c.Timeout = defaultTimeout
	}
	return c
}

// Validate says what is missing.
func (c Config) Validate() error {
	if c.Client == nil || c.Informers == nil || c.StartInformers == nil || c.Logger == nil || c.Node == "" {
		return errors.New("ingress: Client, Informers, StartInformers, Logger and Node are required")
	}
	if c.HTTP == c.HTTPS && c.HTTP != 0 {
		return errors.New("ingress: HTTP and HTTPS cannot have the same port")
	}
	return nil
}
