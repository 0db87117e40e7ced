package dns01

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// maxAliases bounds a chain of CNAMEs, as resolvers do.
const maxAliases = 8

// zone is a part of the DNS with its authoritative servers.
type zone struct {
	name    string
	servers []server
}

// server is a name server.
type server struct {
	name  string
	addrs []string // ADDR:PORT from glue; empty: they are looked up
}

// asker puts a question to those who know.
type asker func(name string, qtype uint16) (*dns.Msg, error)

// find returns the zone of a name, or the target of its CNAME.
func (s *Solver) find(ctx context.Context, name string) (z zone, alias string, err error) {
	ask := asker(func(name string, qtype uint16) (*dns.Msg, error) { return s.resolve(ctx, name, qtype) })
	if len(s.Resolvers) == 0 && !dns.IsSubDomain("home.arpa.", name) { // which only the LAN knows (RFC 8375)
		if z, err = s.descend(ctx, name); err != nil {
			return z, "", err
		}
	}
	delegated := z
	if len(delegated.servers) > 0 {
		ask = func(name string, qtype uint16) (*dns.Msg, error) {
			return s.askServers(ctx, delegated.servers, name, qtype)
		}
	}
	if alias, err = ask.alias(name); alias != "" || err != nil {
		return z, alias, err
	}
	for _, i := range dns.Split(name) { // upwards: a server may have a zone and its child
		if name[i:] == delegated.name && len(delegated.servers) > 0 {
			return delegated, "", nil
		}
		answer, err := ask(name[i:], dns.TypeNS)
		if err != nil {
			return z, "", err
		}
		if z = zoneIn(answer.Answer, answer.Extra, name[i:]); len(z.servers) > 0 {
			return z, "", nil
		}
	}
	return z, "", errNoServer
}

// descend follows referrals from the top-level domain down to the servers that answer for a name. It returns no
// servers for a top-level domain that the machine's resolver does not know, such as lan.
func (s *Solver) descend(ctx context.Context, name string) (zone, error) {
	labels := dns.Split(name)
	if len(labels) == 0 {
		return zone{}, errNoServer
	}
	top := name[labels[len(labels)-1]:]
	answer, err := s.resolve(ctx, top, dns.TypeNS)
	if err != nil {
		return zone{}, err
	}
	z := zoneIn(answer.Answer, answer.Extra, top)
	for len(z.servers) > 0 { // it ends, because each zone is below the one before
		answer, err := s.askServers(ctx, z.servers, name, dns.TypeCNAME)
		if err != nil || answer.Authoritative {
			return z, err
		}
		child := referral(answer)
		if child == z.name || !dns.IsSubDomain(z.name, child) {
			return z, fmt.Errorf("the servers of %s do not have that zone", z.name)
		}
		z = zoneIn(answer.Ns, answer.Extra, child)
	}
	return z, nil
}

// alias is the target of a name's own CNAME; "" if it has none. One that a wildcard makes up, as "*.example.com CNAME
// router.example.net" does, does not count: a TXT record at the name takes its place.
func (ask asker) alias(name string) (string, error) {
	target := func(name string) (string, error) {
		answer, err := ask(name, dns.TypeCNAME)
		if err != nil {
			return "", err
		}
		for _, rr := range answer.Answer {
			if c, ok := rr.(*dns.CNAME); ok && dns.CanonicalName(c.Hdr.Name) == name {
				return dns.CanonicalName(c.Target), nil
			}
		}
		return "", nil
	}
	own, err := target(name)
	if own == "" {
		return "", err
	}
	_, parent, _ := strings.Cut(name, ".")
	if other, err := target("_no-such-name." + parent); other == own || err != nil {
		return "", err
	}
	return own, nil
}

// referral is the zone that an answer refers to; "" if it is no referral towards the name that was asked.
func referral(answer *dns.Msg) string {
	i := slices.IndexFunc(answer.Ns, func(rr dns.RR) bool {
		return rr.Header().Rrtype == dns.TypeNS && rr.Header().Name != "." && len(answer.Question) == 1 &&
			dns.IsSubDomain(rr.Header().Name, answer.Question[0].Name)
	})
	if i < 0 || len(answer.Answer) > 0 {
		return ""
	}
	return dns.CanonicalName(answer.Ns[i].Header().Name)
}

// zoneIn reads the servers of a zone from NS records and their glue.
func zoneIn(records, glue []dns.RR, name string) zone {
	z := zone{name: name}
	for _, rr := range records {
		ns, ok := rr.(*dns.NS)
		if !ok || dns.CanonicalName(ns.Hdr.Name) != name {
			continue
		}
		one := server{name: dns.CanonicalName(ns.Ns)}
		for _, rr := range glue {
			if addr := addressIn(rr); addr != "" && dns.CanonicalName(rr.Header().Name) == one.name {
				one.addrs = append(one.addrs, addr)
			}
		}
		z.servers = append(z.servers, one)
	}
	return z
}
