package services

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network/conntrack"
	"github.com/rundigitalplatform/rookery/network/listening"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// Publishing is what a [Controller] needs for published ports (package published; docs/design/published.md).
type Publishing struct {
	// Own are the peer's addresses on the pod network, in the order of Config.Families. nil: nothing is published.
	Own []netip.Addr
	// Yielded are TCP ports at which this process may listen, and which a Service gets all the same: the Ingress proxy's.
	Yielded []uint16
	// Prepare is told whether anything is published, each time before rules are written. It may be nil.
	Prepare func(ctx context.Context, publishing bool) error
	// Site is asked whenever rules are written, and SiteWritten is told when its answer is in the kernel. They must not
	// block; Config.Changed tells that Site answers anew. Both nil: the site has no address.
	Site        func() Site
	SiteWritten func(Site)
	// Hosts and HostsWritten are the like for [Hosts], with [Controller.HostsChanged]. Both may be nil.
	Hosts        func() Hosts
	HostsWritten func(Hosts)
}

const (
	// publishedSection is the section of Config.Rules. It is not set while nothing was ever published.
	publishedSection = "published"
	// lookEvery is how long a program that starts to listen at a published port may go without its clients.
	lookEvery = 2 * time.Second
)

// publisher keeps the rules of published ports. They are few, so their section is computed whole.
type publisher struct {
	cfg     Config
	holders holders
	// again has the controller call write soon.
	again func()
	// active gets a value when there is something to publish.
	active chan struct{}

	// These belong to the controller's loop.
	services map[string]publication // by key
	routes   [2][]route             // by family, as written last
	site     Site                   // as written last
	hosts    Hosts                  // as written last
	written  [2]bool                // the family's section may have rules

	mu       sync.Mutex
	sorted   []publication // services, in the order of their precedence
	outdated bool          // the rules have to be written though no Service has changed
}

func newPublisher(cfg Config, again func()) *publisher {
	return &publisher{
		cfg: cfg, again: again, active: make(chan struct{}, 1), services: map[string]publication{},
		holders: holders{cfg: cfg, sockets: listening.Sockets, owners: listening.Owners},
	}
}

// write brings the rules to what is published now, if one of the keys is such a Service or was one. The first call has
// to come before the Services' own section is set: from then on the table drops what no section has.
func (p *publisher) write(ctx context.Context, keys iter.Seq[string], selves []Self, o objects) error {
	if p.cfg.Publishing.Own == nil {
		return nil
	}
	all, due := p.note(keys, o)
	if hosts := p.cfg.Publishing.Hosts; hosts != nil {
		if now := hosts(); !reflect.DeepEqual(now, p.hosts) {
			p.hosts, due = now, true
		}
	}
	if prepare := p.cfg.Publishing.Prepare; prepare != nil {
		if err := prepare(ctx, len(all)+len(p.hosts.Listeners) > 0); err != nil {
			p.outdate()
			return fmt.Errorf("publish ports: %w", err)
		}
	}
	if site := p.cfg.Publishing.Site; site != nil {
		if now := site(); !reflect.DeepEqual(now, p.site) {
			p.site, due = now, true
		}
	}
	if !due {
		return nil
	}
	held, _, err := p.holders.look(all, time.Now())
	if err == nil {
		for i, self := range selves {
			rules := publishedRules{self: self, own: p.cfg.Publishing.Own[i], objects: o, site: p.site, hosts: p.hosts}
			err = errors.Join(err, p.writeFamily(ctx, i, rules, all, held))
		}
	}
	if err != nil {
		p.outdate()
		return fmt.Errorf("publish ports: %w", err)
	}
	if written := p.cfg.Publishing.SiteWritten; written != nil {
		written(p.site)
	}
	if written := p.cfg.Publishing.HostsWritten; written != nil {
		written(p.hosts)
	}
	return nil
}

// note reads the Services of the keys. It returns all that publish, and whether the rules have to be written.
func (p *publisher) note(keys iter.Seq[string], o objects) (all []publication, due bool) {
	for key := range keys {
		_, was := p.services[key]
		delete(p.services, key)
		if svc := o.service(key); svc != nil && !notOurs(svc.Labels) {
			// Annotations that cannot be read publish nothing; admission and the status say so.
			if ports, err := published.Of(svc); err == nil && len(ports) > 0 {
				p.services[key], was = publication{svc, ports}, true
			}
		}
		due = due || was || p.hosts.leadsTo(key)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if due {
		p.sorted = slices.SortedFunc(maps.Values(p.services), func(a, b publication) int {
			return published.Precedence(a.svc, b.svc)
		})
		select {
		case p.active <- struct{}{}:
		default:
		}
	}
	due, p.outdated = due || p.outdated, false
	return p.sorted, due
}

func (p *publisher) writeFamily(ctx context.Context, i int, r publishedRules, all []publication, held []Unserved) error {
	state, routes := r.rules(all, held)
	if len(state.Chains) == 0 && !p.written[i] {
		return nil
	}
	p.written[i] = true
	if err := p.cfg.Rules.Apply(ctx, r.self.family(), publishedSection, state); err != nil {
		return err
	}
	// Only now: a flow that is forgotten earlier would be made again by the old rules.
	stale := stalePublished{was: p.routes[i], is: routes}
	p.routes[i], p.written[i] = routes, len(state.Chains) > 0
	if !stale.changed() {
		return nil
	}
	var err error
	if stale.here, err = overlay.LocalAddrs(); err == nil {
		for addr := range p.site.Own {
			stale.here[addr] = true
		}
		for _, subnet := range p.hosts.Subnets {
			for _, fixed := range subnet.Fixed {
				stale.here[fixed.Addr] = true
			}
		}
		_, err = conntrack.Delete(r.self.family(), stale)
	}
	if err != nil { // no reason to write the rules again
		p.cfg.Log.Warn("UDP clients of published ports may go on to where nobody is", "err", err)
	}
	return nil
}

func (p *publisher) outdate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outdated = true
}

func (p *publisher) publications() []publication {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sorted
}

// watch has the rules written again when a program takes or leaves a published port, until ctx ends. The kernel has no
// notification for that. It sleeps while nothing is published.
func (p *publisher) watch(ctx context.Context) {
	for {
		var due <-chan time.Time
		active := p.active
		if len(p.publications()) > 0 {
			due, active = time.After(lookEvery), nil
		}
		select {
		case <-ctx.Done():
			return
		case <-active:
		case now := <-due:
			// write meets an error again, and tells of it.
			if _, changed, err := p.holders.look(p.publications(), now); changed || err != nil {
				p.outdate()
				p.again()
			}
		}
	}
}

// Unserved returns the published ports that programs of this machine have. It does not block.
func (c *Controller) Unserved() []Unserved { return c.publisher.holders.last() }

// PublishedOn returns the Services, as NAMESPACE/NAME, whose published ports lead to pods of that other peer. It does
// not block.
func (c *Controller) PublishedOn(peer string) (keys []string) {
	there := func(s *discoveryv1.EndpointSlice) bool {
		return slices.ContainsFunc(s.Endpoints, func(e discoveryv1.Endpoint) bool {
			return e.NodeName != nil && *e.NodeName == peer
		})
	}
	for _, pub := range c.publisher.publications() {
		key := pub.svc.Namespace + "/" + pub.svc.Name
		local := pub.svc.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
		if !local && !pub.ports[0].Addr.IsLoopback() && slices.ContainsFunc(c.slices(key), there) {
			keys = append(keys, key)
		}
	}
	return keys
}

// Survey says who has some of the ports on this machine now, and which addresses it has. The Ingress proxy is left
// out: admission knows whose Ingresses it serves. It may be called concurrently.
func (c *Controller) Survey(ports []published.Port) (published.Machine, error) {
	var m published.Machine
	addrs, err := overlay.LocalAddrs()
	if err != nil {
		return m, err
	}
	if site := c.cfg.Publishing.Site; site != nil {
		for addr := range site().Own {
			addrs[addr] = true
		}
	}
	for _, a := range slices.SortedFunc(maps.Keys(addrs), netip.Addr.Compare) {
		if slices.ContainsFunc(c.cfg.Families, func(s Self) bool { return s.has(a) && !s.ServiceCIDR.Contains(a) }) {
			m.Addresses = append(m.Addresses, a)
		}
	}
	for _, port := range c.cfg.Publishing.Yielded {
		if port != 0 {
			m.Ingress = append(m.Ingress, published.One(corev1.ProtocolTCP, int32(port)))
		}
	}
	if m.Holders, err = c.publisher.holders.programs(ports); err != nil {
		return m, err
	}
	for _, pub := range c.publisher.publications() {
		for _, port := range pub.ports {
			if _, ok := port.OverlapAny(ports); ok {
				m.Holders = append(m.Holders, published.Holder{Port: port, Namespace: pub.svc.Namespace, Service: pub.svc.Name})
			}
		}
	}
	return m, nil
}
