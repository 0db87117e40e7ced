package ingress

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/rundigitalplatform/rookery/network/balance"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
)

// addRules puts the rules of Gateways beside those of Ingresses, which have a path before them.
func (b *builder) addRules(all gateway.Result) {
	for port, d := range all.Doors {
		b.table.doors[port] = newDoor(d)
		for _, l := range b.table.doors[port].listeners {
			l.holders, l.behindDoor = b.holders, true
		}
	}
	for _, g := range all.Gateways {
		if g.Service != "" {
			b.table.used[g.Service] = true
		}
	}
	for _, rule := range all.Rules {
		in := b.table
		if rule.Door != 0 {
			in = in.doors[rule.Door].listeners[rule.Listener]
		}
		if rule.Kind == gateway.KindTLSRoute {
			for _, host := range rule.Hosts {
				b.addStream(in.wide(host), rule, host)
			}
			continue
		}
		r, err := b.rule(rule)
		if err != nil {
			continue // of an expression; the route's status says so
		}
		for _, host := range rule.Hosts {
			s, here := in.wide(host), *r
			here.claim = rule.ClaimOn(host)
			s.routes = append(s.routes, &here)
		}
	}
	for host, secret := range all.Certificates {
		if _, have := b.table.certs[host]; !have {
			b.table.certs[host], b.table.shown[host] = certRef{secret.Namespace, secret.Name}, all.Claims.Shown[host]
		}
	}
}

// wide is [table.site], where a wildcard stands for any number of labels.
func (t *table) wide(host string) *site {
	parent, ok := strings.CutPrefix(strings.ToLower(host), "*.")
	if !ok {
		return t.site(host)
	}
	if t.below[parent] == nil {
		t.below[parent] = &site{}
	}
	return t.below[parent]
}

func (b *builder) rule(rule gateway.Rule) (*route, error) {
	r := &route{ingress: rule.Route, without: rule.Plain, with: rule.TLS, filters: newFilters(rule.Filters), options: options{timeout: b.defaults.timeout, maxBody: b.defaults.maxBody}}
	kind, path := gw.PathMatchPathPrefix, "/"
	if p := rule.Match.Path; p != nil {
		kind, path = ptr.Deref(p.Type, kind), ptr.Deref(p.Value, path)
	}
	r.path, r.exact = path, kind == gw.PathMatchExact
	var err error
	switch kind {
	case gw.PathMatchPathPrefix:
		r.path = strings.TrimRight(path, "/")
	case gw.PathMatchRegularExpression:
		if r.pattern, err = regexp.Compile("^(?:" + path + ")"); err != nil {
			return nil, err
		}
	}
	if r.only, err = newOnly(rule.Match); err != nil {
		return nil, err
	}
	if d, set := timeout(rule.Timeouts.Request); set {
		r.options.whole, r.options.timeout = d, d
	}
	if d, set := timeout(rule.Timeouts.BackendRequest); set {
		r.options.timeout = d
	}
	r.parts = b.parts(rule)
	return r, nil
}

// timeout reads a duration as the Gateway API has it; 0 is none.
func timeout(d *gw.Duration) (_ time.Duration, set bool) {
	if d == nil {
		return 0, false
	}
	t, err := time.ParseDuration(string(*d))
	return t, err == nil // which the API has looked at
}

// parts are backends with the shares of the requests that they get.
type parts struct {
	turns   []*part // of the next requests; empty: there is none
	mirrors []mirror
	last    atomic.Uint64
}

type part struct {
	backend *backend // nil: it may not be used
	filters filters
}

func (b *builder) parts(rule gateway.Rule) *parts {
	p, all, weights := &parts{}, map[string]*part{}, map[string]int{}
	for i, to := range rule.Backends {
		name, next := strconv.Itoa(i), &part{filters: newFilters(to.Filters)}
		if !to.Missing {
			next.backend = b.part(to, rule)
		}
		all[name], weights[name] = next, to.Weight
	}
	for _, to := range rule.Mirrors {
		p.mirrors = append(p.mirrors, mirror{b.part(to, rule), to.Weight})
	}
	if len(weights) > 0 {
		for _, name := range balance.Turns(weights) {
			p.turns = append(p.turns, all[name])
		}
	}
	return p
}

func (b *builder) part(to gateway.Backend, rule gateway.Rule) *backend {
	how := protocol("")
	if rule.Kind == gateway.KindGRPCRoute {
		how = protocolH2C
	}
	b.table.used[to.Namespace+"/"+to.Service] = true
	ref := networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: to.Service, Port: networkingv1.ServiceBackendPort{Number: to.Port}}}
	found, _ := b.backend(to.Namespace, ref, how)                          // it is never nil; the route's status says what is wrong
	if to.TLS != nil && (rule.Kind != gateway.KindTLSRoute || rule.Ends) { // else the client speaks TLS to the backend
		found = found.by(to.TLS)
		b.table.trusts[found.tls.key] = true
	}
	return found
}

// next is the one that has this request; nil: there is none.
func (p *parts) next() *part {
	if len(p.turns) == 0 {
		return nil
	}
	return p.turns[p.last.Add(1)%uint64(len(p.turns))]
}

// only is what a request has to be like beside its host and path. nil: it may be like anything.
type only struct {
	method         string // "": any
	headers, query []valueMatch
}

type valueMatch struct {
	name, value string
	pattern     *regexp.Regexp // instead of value; may be nil
}

func (v valueMatch) has(values []string) bool {
	if len(values) == 0 {
		return false
	}
	if v.pattern != nil {
		return v.pattern.MatchString(values[0])
	}
	return values[0] == v.value
}

func newOnly(m gw.HTTPRouteMatch) (*only, error) {
	o := &only{method: string(ptr.Deref(m.Method, ""))}
	for _, h := range m.Headers {
		v, err := newValueMatch(http.CanonicalHeaderKey(string(h.Name)), h.Value, ptr.Deref(h.Type, gw.HeaderMatchExact) == gw.HeaderMatchRegularExpression)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(o.headers, func(have valueMatch) bool { return have.name == v.name }) { // the first one counts
			o.headers = append(o.headers, v)
		}
	}
	for _, q := range m.QueryParams {
		v, err := newValueMatch(string(q.Name), q.Value, ptr.Deref(q.Type, gw.QueryParamMatchExact) == gw.QueryParamMatchRegularExpression)
		if err != nil {
			return nil, err
		}
		o.query = append(o.query, v)
	}
	if o.method == "" && len(o.headers)+len(o.query) == 0 {
		return nil, nil
	}
	return o, nil
}

func newValueMatch(name, value string, expression bool) (valueMatch, error) {
	if !expression {
		return valueMatch{name: name, value: value}, nil
	}
	pattern, err := regexp.Compile("^(?:" + value + ")$")
	return valueMatch{name: name, pattern: pattern}, err
}

func (o *only) matches(r *http.Request) bool {
	if o == nil {
		return true
	}
	if r == nil || o.method != "" && o.method != r.Method {
		return false
	}
	for _, h := range o.headers {
		if !h.has(r.Header.Values(h.name)) {
			return false
		}
	}
	if len(o.query) == 0 {
		return true
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	return err == nil && !slices.ContainsFunc(o.query, func(q valueMatch) bool { return !q.has(query[q.name]) })
}

// narrow is above zero if o asks for more than b, by the Gateway API's precedence: a method, then headers, then parameters.
func (o *only) narrow(b *only) int {
	if o == nil {
		o = &only{}
	}
	if b == nil {
		b = &only{}
	}
	return cmp.Or(cmp.Compare(min(len(o.method), 1), min(len(b.method), 1)), cmp.Compare(len(o.headers), len(b.headers)), cmp.Compare(len(o.query), len(b.query)))
}
