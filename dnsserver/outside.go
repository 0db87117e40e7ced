package dnsserver

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// lookEvery is how often it is decided whether to check the upstreams, and how often faulty ones are checked.
	lookEvery = 15 * time.Second
	// checkEvery is for upstreams of which no client has complained. They may log each question.
	checkEvery = 2 * time.Minute
	// checkTries is how many questions of a check a server must miss.
	checkTries = 3
	// outsideName is reserved (RFC 2606), and cached only for minutes. localName is one that a resolver answers without
	// its uplink (RFC 6761, section 6.3).
	outsideName, localName = "example.com.", "localhost."
)

// InternetAnnotation on any Node is how peers keep what [Internet] remembers.
const InternetAnnotation = "rookery.io/outside-names"

// Internet remembers that outside names have resolved at this site. Until then it may have no uplink on purpose.
type Internet interface {
	// Seen must not block.
	Seen() bool
	// SetSeen is called only while Seen is false.
	SetSeen(context.Context) error
}

// UpstreamFault is what is wrong with the servers of a domain.
type UpstreamFault struct {
	Domain string // "." for those of all other names
	File   string // that names the servers; "": the configuration does
	// Servers are all of them; there may be none. Silent ones answer nothing. Failing ones do, but resolve no outside
	// name; they are listed only if no server does.
	Servers, Silent, Failing []netip.AddrPort
	// Expected: the silent ones have never answered, nobody has chosen them for this site, and it has had no uplink.
	Expected bool
}

// UpstreamFaults are those of the last check, by domain. It does not block.
func (s *Server) UpstreamFaults() []UpstreamFault {
	if found := s.checker.faults.Load(); found != nil {
		return *found
	}
	return nil
}

// upstreamChecker asks the upstream servers itself: clients may ask nothing for hours, and the cache hides an outage.
type upstreamChecker struct {
	forward  *forwarder
	internet Internet
	logger   *slog.Logger
	// ask returns a server's answer; nil: there was none.
	ask    func(ctx context.Context, server netip.AddrPort, query *dns.Msg) *dns.Msg
	faults atomic.Pointer[[]UpstreamFault]

	checked time.Time
	servers []netip.AddrPort        // for all other names, at the last check
	lived   map[netip.AddrPort]bool // those that have answered a check
	seen    bool                    // [Internet.Seen], at the last check
	served  bool                    // a name of a client had resolved before some check
}

func newUpstreamChecker(cfg Config, forward *forwarder) *upstreamChecker {
	ask := func(ctx context.Context, server netip.AddrPort, query *dns.Msg) *dns.Msg {
		msg, _ := askOne(ctx, server.String(), query) // silence says all
		return msg
	}
	return &upstreamChecker{
		forward: forward, internet: cfg.Internet, logger: cfg.Logger, ask: ask, lived: map[netip.AddrPort]bool{},
	}
}

func (c *upstreamChecker) run(ctx context.Context) {
	for backoff.Sleep(ctx, lookEvery) {
		c.look(ctx)
	}
}

// look checks the servers if there is news, a client's question has failed, they were faulty, or it is time.
func (c *upstreamChecker) look(ctx context.Context) {
	servers, last := c.forward.defaults(), c.faults.Load()
	failed := c.forward.anyFailed.Swap(false)
	faulty := last != nil && slices.ContainsFunc(*last, func(f UpstreamFault) bool { return !f.Expected })
	seen := c.internet.Seen()
	news := seen != c.seen || !slices.Equal(servers, c.servers) || !seen && !c.served && c.forward.anyResolved.Load()
	if !failed && !faulty && !news && time.Since(c.checked) < checkEvery {
		return
	}
	c.checked, c.servers, c.seen = time.Now(), servers, seen
	all := []UpstreamFault{c.checkDefaults(ctx, servers)}
	for _, domain := range slices.Sorted(maps.Keys(c.forward.domains)) {
		of := c.forward.domains[domain]
		all = append(all, UpstreamFault{Domain: domain, Servers: of, Silent: c.silent(ctx, of, domain)})
	}
	all = slices.DeleteFunc(all, func(f UpstreamFault) bool {
		return len(f.Silent)+len(f.Failing) == 0 && (len(f.Servers) > 0 || f.Domain != "." || !seen)
	})
	if ctx.Err() == nil {
		c.faults.Store(&all)
	}
}

// checkDefaults checks the servers for all other names.
func (c *upstreamChecker) checkDefaults(ctx context.Context, servers []netip.AddrPort) UpstreamFault {
	f := UpstreamFault{Domain: ".", Servers: servers}
	if c.forward.fixed == nil {
		f.File = c.forward.file
	}
	if !c.seen {
		return c.checkOffline(ctx, f)
	}
	c.forward.anyResolved.Store(false) // if the site is declared offline, what has resolved before does not count
	answers := c.askEach(ctx, servers, outsideName, resolved)
	unheard := slices.DeleteFunc(slices.Clone(servers), func(s netip.AddrPort) bool { return answers[s] != nil })
	f.Silent = c.silent(ctx, unheard, localName) // a forwarder without its uplink may leave only outside names unanswered
	if !slices.ContainsFunc(servers, func(s netip.AddrPort) bool { return resolved(answers[s]) }) {
		f.Failing = slices.DeleteFunc(slices.Clone(servers), func(s netip.AddrPort) bool {
			return slices.Contains(f.Silent, s)
		})
	}
	return f
}

// checkOffline is for a site at which no outside name has resolved. It asks nothing of servers that only the machine
// names and no client has needed, and tries an outside name only after one of a client has resolved.
func (c *upstreamChecker) checkOffline(ctx context.Context, f UpstreamFault) UpstreamFault {
	if f.File != "" && !c.forward.anyAsked.Load() {
		return f
	}
	if c.forward.anyResolved.Swap(false) {
		c.served = true
		if slices.ContainsFunc(slices.Collect(maps.Values(c.askEach(ctx, f.Servers, outsideName, resolved))), resolved) {
			if err := c.internet.SetSeen(ctx); err != nil {
				c.logger.Warn("it could not be recorded that outside names resolve", "err", err)
			}
		}
	}
	f.Silent = c.silent(ctx, f.Servers, localName)
	died := slices.ContainsFunc(f.Silent, func(s netip.AddrPort) bool { return c.lived[s] || c.forward.hasAnswered(s) })
	lost := c.served && len(f.Silent) == len(f.Servers)
	f.Expected = f.File != "" && !died && !lost
	return f
}

// resolved tells whether an answer is one that a client can use. A filter's "no such name" is.
func resolved(msg *dns.Msg) bool { return msg != nil && !poor(msg) }

// silent are the servers that say nothing at all to a question.
func (c *upstreamChecker) silent(ctx context.Context, servers []netip.AddrPort, name string) []netip.AddrPort {
	answers := c.askEach(ctx, servers, name, func(msg *dns.Msg) bool { return msg != nil })
	return slices.DeleteFunc(slices.Clone(servers), func(s netip.AddrPort) bool { return answers[s] != nil })
}

// askEach asks all servers at once, each again unless its answer is good.
func (c *upstreamChecker) askEach(ctx context.Context, servers []netip.AddrPort, name string,
	good func(*dns.Msg) bool) map[netip.AddrPort]*dns.Msg {
	answers := make([]*dns.Msg, len(servers))
	var asking sync.WaitGroup
	for i, server := range servers {
		asking.Go(func() {
			for try := 0; try < checkTries && !good(answers[i]); try++ {
				query := new(dns.Msg).SetQuestion(name, dns.TypeA)
				// A resolver without an uplink refuses such a question at once, where it might try another for long.
				query.RecursionDesired = name == outsideName || try > 0
				answers[i] = cmp.Or(c.ask(ctx, server, query), answers[i])
			}
		})
	}
	asking.Wait()
	all := map[netip.AddrPort]*dns.Msg{}
	for i, server := range servers {
		all[server], c.lived[server] = answers[i], c.lived[server] || answers[i] != nil
	}
	return all
}
