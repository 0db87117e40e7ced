package ingress

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	networkinglisters "k8s.io/client-go/listers/networking/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/internal/host/sockets"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

const (
	// settle collects the burst that one change of a Deployment makes; pace bounds how often
	// the table is built while many things change.
	settle, pace = 10 * time.Millisecond, 50 * time.Millisecond
	// again is when what could not be written is tried again.
	again = 10 * time.Second
)

// Proxy serves Ingresses on one peer. Make it with [New].
type Proxy struct {
	cfg     Config
	kinds   kinds
	loop    *follow.Loop
	handler atomic.Pointer[handler] // nil until the first Ingress
	certs   certificates

	mu        sync.Mutex
	listening map[uint16]bool // has each port that was tried

	// The rest belongs to Run.
	open        context.Context // from the first Ingress to the last
	close       func()          // ends it, and waits for the ports; nil: there is no Ingress
	ports       openPorts
	unwatch     func() // of Services and their endpoints; nil: there was no Ingress yet
	endpoints   map[string]*endpoint
	gateways    *gateways
	secrets     secrets     // followed from the first Ingress that names one to the last Ingress
	authorities authorities // the same for BackendTLSPolicies and spec.tls.frontend of Gateways
	logins      logins
	ledger      hostLedger        // followed from the first Ingress on
	published   map[string]string // annotations of the Node; nil: it has not been read yet
	logged      map[string]bool   // about certificates
	warned      bool              // that there is no port
	released    bool              // the ports that the daemon before has held
}

// kinds are the objects that are read.
type kinds struct {
	ingresses networkinglisters.IngressLister
	classes   networkinglisters.IngressClassLister
	services  cache.Indexer
}

// New makes a proxy that does nothing until [Proxy.Run]. Call it before the informers are started.
func New(cfg Config) (*Proxy, error) {
	if cfg.Slices == nil || cfg.Issue == nil {
		return nil, errors.New("ingress: Slices and Issue are required")
	}
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	p := &Proxy{cfg: cfg, kinds: newKinds(cfg.Informers), listening: map[uint16]bool{}, endpoints: map[string]*endpoint{}}
	cfg.Informers.Discovery().V1().EndpointSlices().Informer() // asked for before they are started
	cfg.Informers.Networking().V1().NetworkPolicies().Informer()
	cfg.Informers.Core().V1().Nodes().Informer()
	p.loop = follow.NewLoop(follow.Config{
		Apply: p.sync, Urgent: cfg.Changed, Settle: settle, RetryMin: again, RetryMax: again, // a peer that died is not waited for
		Failed: func(err error, _ time.Duration) {
			cfg.Logger.Warn("Ingresses are not all as wanted, trying again", "err", err)
		},
	})
	p.gateways = newGateways(cfg)
	p.certs = certificates{ours: signed{issue: cfg.Issue, issued: cfg.Issued}, table: func() *table { return p.handler.Load().table.Load() }}
	return p, nil
}

// newKinds asks for the informers, which are started after that.
func newKinds(f informers.SharedInformerFactory) kinds {
	return kinds{
		ingresses: f.Networking().V1().Ingresses().Lister(), classes: f.Networking().V1().IngressClasses().Lister(),
		services: f.Core().V1().Services().Informer().GetIndexer(),
	}
}

// ours lists the Ingresses of our class.
func (k kinds) ours() ([]*networkingv1.Ingress, error) {
	classes, err := k.classes.List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list ingress classes: %w", err)
	}
	all, err := k.ingresses.List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list ingresses: %w", err)
	}
	return slices.DeleteFunc(all, func(ing *networkingv1.Ingress) bool { return !ours(ing, classes) }), nil
}

func (k kinds) service(namespace, name string) *corev1.Service {
	obj, found, err := k.services.GetByKey(namespace + "/" + name)
	if err != nil || !found {
		return nil
	}
	svc, _ := obj.(*corev1.Service)
	return svc
}

// Run serves until ctx ends, and returns nil then, when all it started is gone. Until the
// first Ingress, and again after the last, it has no port open and no more than a watch. It may be
// called once.
func (p *Proxy) Run(ctx context.Context) error {
	f := p.cfg.Informers
	p.cfg.StartInformers()
	changed := follow.Each(func(any) { p.kick() })
	unwatch, err := follow.Watch(ctx, p.cfg.Logger, follow.Handlers{f.Networking().V1().Ingresses().Informer(): changed, f.Networking().V1().IngressClasses().Informer(): changed})
	defer unwatch()
	if err != nil {
		return err
	}
	if !cache.WaitForCacheSync(ctx.Done(), f.Core().V1().Services().Informer().HasSynced, f.Discovery().V1().EndpointSlices().Informer().HasSynced,
		f.Core().V1().Nodes().Informer().HasSynced) {
		return nil
	}
	defer func() {
		if p.close != nil {
			p.hold(ctx)
			p.close()
		}
		if p.unwatch != nil {
			p.unwatch()
		}
	}()
	var following sync.WaitGroup
	following.Go(func() { p.gateways.run(ctx, p.kick) })
	defer following.Wait()
	p.gateways.await(ctx)
	p.kick()
	p.loop.Run(ctx)
	return nil
}

// sync serves the Ingresses that there are now.
func (p *Proxy) sync(ctx context.Context, _ bool) error {
	all, err := p.kinds.ours()
	if err != nil {
		return err
	}
	serves := len(all) > 0 || p.gateways.any()
	if serves && p.unwatch == nil {
		f, used := p.cfg.Informers, follow.Each(func(obj any) {
			if p.uses(obj) {
				p.kick()
			}
		})
		p.unwatch, err = follow.Watch(ctx, p.cfg.Logger, follow.Handlers{
			f.Core().V1().Services().Informer(): used, f.Discovery().V1().EndpointSlices().Informer(): used,
			f.Networking().V1().NetworkPolicies().Informer(): used,
		})
		if err != nil {
			return err
		}
	}
	if serves {
		if err := p.ledger.follow(ctx, p.cfg, p.kick); err != nil {
			return err
		}
	}
	switch {
	case serves && p.close == nil:
		open, end := context.WithCancel(ctx)
		p.handler.Store(newHandler(p.cfg))
		p.apply(open, all)
		p.open, p.close = open, func() { end(); p.ports.close() }
	case !serves && p.close != nil:
		p.close()
		p.close = nil
		p.secrets, p.logins, p.authorities = secrets{}, logins{}, authorities{}
		p.apply(p.open, nil)
		p.handler.Load().to.close()
	case serves:
		p.apply(p.open, all)
	}
	if serves {
		p.ports.set(p.open, p.wanted(len(all) > 0 || p.gateways.any() && p.cfg.BalancerClass == ""))
	}
	if p.cfg.Listening != nil && p.triedAll() {
		p.cfg.Listening(p.sharedPorts())
	}
	return errors.Join(p.release(ctx), p.publish(ctx))
}

// sharedPorts are those of HTTP and HTTPS that are open.
func (p *Proxy) sharedPorts() []uint16 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc([]uint16{p.cfg.HTTP, p.cfg.HTTPS}, func(port uint16) bool { return !p.listening[port] })
}

func (p *Proxy) kick() { p.loop.Changed(pace) }

// uses tells whether an object is a Service, or a slice of one, that the table has.
func (p *Proxy) uses(obj any) bool {
	h := p.handler.Load()
	if h == nil {
		return false
	}
	switch o := obj.(type) {
	case *corev1.Service:
		return h.table.Load().used[o.Namespace+"/"+o.Name]
	case *discoveryv1.EndpointSlice:
		return h.table.Load().used[o.Namespace+"/"+o.Labels[discoveryv1.LabelServiceName]]
	}
	return true
}

// apply builds the table anew and lets go of endpoints on dead peers.
func (p *Proxy) apply(ctx context.Context, all []*networkingv1.Ingress) {
	if p.gateways.tls() {
		p.secrets.follow(ctx, p.cfg.Client, p.kick)
	}
	if p.gateways.authorities() {
		p.authorities.follow(ctx, p.cfg.Client, p.kick)
	}
	holders := p.ledger.holders(all)
	rules := p.gateways.resolve(p.kinds.service, &p.secrets, &p.authorities, holders, nil, nil)
	t, f, _ := tableOf(p.cfg, p.kinds, all, rules, holders, p.endpoints)
	p.endpoints = f.found
	if len(t.certs) > 0 {
		p.secrets.follow(ctx, p.cfg.Client, p.kick)
	}
	held := p.secrets.read(t.refs())
	p.certs.update(held)
	p.complain(held)
	t.passwords = p.logins.read(ctx, p.cfg.Client, t.logins, p.kick)
	h := p.handler.Load()
	h.table.Store(t)
	h.to.keep(t.trusts)
	h.auth.keep(t)
	if len(f.dead) > 0 {
		h.to.conns.cut(func(addr string) bool { return f.dead[addr] })
	}
}

// complain logs what is wrong with certificates, once for as long as it is.
func (p *Proxy) complain(held map[certRef]secretCert) {
	logged := map[string]bool{}
	for _, s := range held {
		if s.err == nil {
			continue
		}
		logged[s.err.Error()] = true
		if !p.logged[s.err.Error()] {
			p.cfg.Logger.Warn("a certificate of the LAN's or the cluster's CA is shown instead of a Secret's", "err", s.err)
		}
	}
	p.logged = logged
}

// tableOf builds the table of these Ingresses and rules. known are the endpoints there were.
func tableOf(cfg Config, k kinds, all []*networkingv1.Ingress, rules gateway.Result, holders *hosts.Holders,
	known map[string]*endpoint) (*table, *finder, []problem) {
	f := &finder{
		service: k.service, slices: cfg.Slices, alive: cfg.Alive, reached: cfg.Reached, split: cfg.Split, known: known,
		found: map[string]*endpoint{}, dead: map[string]bool{}, done: map[string]*backend{},
	}
	b := &builder{defaults: options{timeout: cfg.Timeout, maxBody: cfg.MaxBody}, backend: f.find, holders: holders, around: surroundingsOf(cfg)}
	b.build(all, rules)
	return b.table, f, b.problems
}

// wanted are the ports to be open now: those of Gateways with addresses of their own, and if shared those that all others share.
func (p *Proxy) wanted(shared bool) map[portKey]*openPort {
	h, out := p.handler.Load(), map[portKey]*openPort{}
	add := func(port, door uint16, certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)) {
		d := &openPort{
			sockets: sockets.OrKernel(p.cfg.Sockets), port: port, shared: door == 0, handler: doorway{h, door},
			logger: p.cfg.Logger, opened: p.opened, faults: p.cfg.Faults,
		}
		if certificate != nil {
			d.tls = &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: certificate, GetConfigForClient: h.split(door, certificate)}
		}
		out[portKey{port, certificate != nil}] = d
	}
	if shared && p.cfg.HTTP != 0 {
		add(p.cfg.HTTP, 0, nil)
	}
	if shared && p.cfg.HTTPS != 0 {
		add(p.cfg.HTTPS, 0, p.certs.get)
	}
	if shared && len(out) == 0 && !p.warned {
		p.warned = true
		p.cfg.Logger.Warn("there are Ingresses, and this peer serves none: ingress-http and ingress-https are 0")
	}
	for port, d := range h.table.Load().doors {
		if d.TLS {
			add(port, port, p.certs.at(port))
		} else {
			add(port, port, nil)
		}
	}
	return out
}

func (p *Proxy) opened(port uint16, open bool) {
	p.mu.Lock()
	was, tried := p.listening[port]
	p.listening[port] = open
	p.mu.Unlock()
	if !tried || was != open {
		p.kick()
	}
}

// publish says on this peer's Node which ports are open, for the leader to tell the world.
func (p *Proxy) publish(ctx context.Context) error {
	shared, own := []string{}, []string{}
	for _, port := range p.sharedPorts() {
		shared = append(shared, strconv.Itoa(int(port)))
	}
	p.mu.Lock()
	for _, port := range slices.Sorted(maps.Keys(p.listening)) {
		if p.listening[port] && port != p.cfg.HTTP && port != p.cfg.HTTPS {
			own = append(own, strconv.Itoa(int(port)))
		}
	}
	p.mu.Unlock()
	want := map[string]string{PortsAnnotation: strings.Join(shared, ","), GatewayPortsAnnotation: strings.Join(own, ",")}
	if p.published == nil {
		p.published = map[string]string{}
		node, err := p.cfg.Client.CoreV1().Nodes().Get(ctx, p.cfg.Node, metav1.GetOptions{ResourceVersion: "0"})
		switch {
		case err == nil:
			for name := range want {
				p.published[name] = node.Annotations[name]
			}
		case !apierrors.IsNotFound(err):
			p.published = nil
			return fmt.Errorf("read the Node: %w", err)
		}
	}
	changed := map[string]any{}
	for name, value := range want {
		if value == p.published[name] {
			continue
		}
		if changed[name] = value; value == "" {
			changed[name] = nil
		}
	}
	if len(changed) == 0 {
		return nil
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": changed}})
	if err != nil {
		return err
	}
	if _, err := p.cfg.Client.CoreV1().Nodes().Patch(ctx, p.cfg.Node, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		return fmt.Errorf("note the open ports on the Node: %w", err)
	}
	p.published = want
	return nil
}
