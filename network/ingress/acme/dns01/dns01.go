// Package dns01 publishes the TXT records of ACME's challenge dns-01 (RFC 8555 8.4): it finds the zone that an issuer
// will ask, writes there through a [Provider], and waits until the zone's authoritative servers answer. Which records
// are needed, and remembering them until they are removed, is left to package acme.
package dns01

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// ttl is short, because an issuer's resolver may keep the record of a failed attempt. Cloudflare takes no less.
	ttl = time.Minute
	// callTimeout is for one change at a provider.
	callTimeout = 2 * time.Minute
	// propagation is how long servers may take to answer a record. Slow providers need several minutes.
	propagation = 10 * time.Minute
	// MaxCached bounds how much longer a resolver is given that remembers the record's absence.
	MaxCached = time.Hour
	// anycastLag is for the other sites of a provider, which answer the issuer under the same addresses.
	anycastLag = 20 * time.Second
	// pollMin and pollMax bound the pause between two looks at the servers.
	pollMin, pollMax = 250 * time.Millisecond, 10 * time.Second
)

// Record is one TXT value. Zone and Name are absolute, with the final dot.
type Record struct {
	Zone  string `json:"zone"`
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Provider changes a zone. Its errors hold no credentials. It may be called concurrently.
type Provider interface {
	// Add adds the value, and keeps other values of the name.
	Add(context.Context, Record) error
	// Remove removes this value alone. It is no error if there is none.
	Remove(context.Context, Record) error
}

// Solver proves hosts by dns-01. Its methods may be called concurrently.
type Solver struct {
	Provider Provider // required
	// Domains are those whose hosts it proves; empty means all.
	Domains []string
	// Resolvers (ADDR:PORT) see the DNS as the issuer does. Empty: referrals are followed from the top-level domain
	// down, so that a resolver with its own view of the zone is never asked about it.
	Resolvers []string

	// exchange and system stand for the network and /etc/resolv.conf in tests.
	exchange func(ctx context.Context, question *dns.Msg, server string) (*dns.Msg, error)
	system   []string
}

// Validate says why the provider could not be used now, as far as its files tell. It is nil of a nil solver.
func (s *Solver) Validate() error {
	if s == nil {
		return nil
	}
	if p, ok := s.Provider.(interface{ Validate() error }); ok {
		return p.Validate()
	}
	return nil
}

// Proves tells whether a host or a wildcard is in the solver's domains. A nil solver proves none.
func (s *Solver) Proves(host string) bool {
	return s != nil && (len(s.Domains) == 0 || slices.ContainsFunc(s.Domains, func(domain string) bool {
		return dns.IsSubDomain(dns.CanonicalName(domain), dns.CanonicalName(host))
	}))
}

// Challenge is a record, with the servers that have to answer it.
type Challenge struct {
	Record
	servers []server
}

// Locate finds where the value for a host, given without "*.", has to be: at the end of the CNAMEs of
// _acme-challenge.HOST.
func (s *Solver) Locate(ctx context.Context, host, value string) (Challenge, error) {
	name := dns.CanonicalName("_acme-challenge." + host)
	for range maxAliases {
		if !plain(name) {
			return Challenge{}, fmt.Errorf("the record for %s would have the name %q, which is not a host name", host, name)
		}
		z, alias, err := s.find(ctx, name)
		if err != nil {
			return Challenge{}, fmt.Errorf("find the zone of %s: %w; if this peer cannot ask servers on the internet, "+
				"or the issuer has another view of the DNS, set ingress-acme-dns-resolvers", name, err)
		}
		if alias == "" {
			return Challenge{Record{z.name, name, value}, z.servers}, nil
		}
		name = alias
	}
	return Challenge{}, fmt.Errorf("_acme-challenge.%s leads through more than %d CNAMEs: they may form a loop", host, maxAliases)
}

// plain tells whether a name, which strangers' CNAMEs may have chosen, is safe as an argument or in a URL.
func plain(name string) bool {
	return strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.") == "" && !strings.HasPrefix(name, "-")
}

// Add writes a record through the provider.
func (s *Solver) Add(ctx context.Context, r Record) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := s.Provider.Add(ctx, r); err != nil {
		return fmt.Errorf("add the TXT record %s to the zone %s: %w", r.Name, r.Zone, err)
	}
	return nil
}

// Remove removes a record through the provider. A refusal is no error if the zone's servers do not have the record, as
// in a zone that could never be written.
func (s *Solver) Remove(ctx context.Context, r Record) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := s.Provider.Remove(ctx, r); err != nil && !s.absent(ctx, r) {
		return fmt.Errorf("remove the TXT record %s from the zone %s: %w", r.Name, r.Zone, err)
	}
	return nil
}

func (s *Solver) absent(ctx context.Context, r Record) bool {
	z, _, err := s.find(ctx, r.Name)
	if err != nil {
		return false
	}
	answer, err := s.askServers(ctx, z.servers, r.Name, dns.TypeTXT)
	return err == nil && !r.in(answer)
}

func (r Record) in(answer *dns.Msg) bool {
	return slices.ContainsFunc(answer.Answer, func(rr dns.RR) bool {
		txt, ok := rr.(*dns.TXT)
		return ok && strings.Join(txt.Txt, "") == r.Value
	})
}

// Await blocks until the zone's servers answer the record: an issuer that asks too early fails the order.
func (s *Solver) Await(ctx context.Context, c Challenge) error {
	deadline, extended := time.Now().Add(propagation), false
	for pause := pollMin; ; pause = backoff.Next(pause, pollMin, pollMax) {
		err := s.check(ctx, c)
		if err == nil && ctx.Err() == nil { // else servers were skipped that had no time to answer
			if len(c.servers) > 1 { // a server of the LAN is alone
				backoff.Sleep(ctx, anycastLag)
			}
			return ctx.Err()
		}
		if cached, is := errors.AsType[cachedError](err); is && !extended {
			deadline, extended = deadline.Add(min(cached.left, MaxCached)), true
		}
		if time.Now().After(deadline) || !backoff.Sleep(ctx, pause) {
			return fmt.Errorf("the TXT record %s was added, and did not appear: %w", c.Name, errors.Join(err, ctx.Err()))
		}
	}
}

// cachedError is that only a resolver answers, and will say for some time that there is no record (RFC 2308).
type cachedError struct {
	error
	left time.Duration
}

// check is nil if every server that answers has the record, and one does answer. Where a firewall lets only the
// configured resolvers be asked, their word counts.
func (s *Solver) check(ctx context.Context, c Challenge) error {
	heard, silent := false, errNoServer
	for _, one := range c.servers {
		answer, err := s.askServers(ctx, []server{one}, c.Name, dns.TypeTXT)
		switch {
		case err != nil:
			silent = err
		case !c.in(answer):
			return fmt.Errorf("%s does not answer it; see that ingress-acme-dns writes to the zone which that server has", one.name)
		default:
			heard = true
		}
	}
	if heard {
		return nil
	}
	if len(s.Resolvers) == 0 {
		return silent
	}
	answer, err := s.resolve(ctx, c.Name, dns.TypeTXT)
	if err != nil {
		return silent
	} else if c.in(answer) {
		return nil
	}
	for _, rr := range answer.Ns {
		if soa, is := rr.(*dns.SOA); is {
			return cachedError{silent, time.Duration(soa.Hdr.Ttl) * time.Second}
		}
	}
	return silent
}

// readSecret reads a file of credentials. That is done for each change, so they can be exchanged without a restart.
func readSecret(file string) (string, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("read the credentials: %w", err)
	}
	if data, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), data); err != nil { // as Windows saves text
		return "", fmt.Errorf("read the credentials in %s: %w", file, err)
	}
	secret := strings.TrimSpace(string(data))
	if secret == "" {
		return "", fmt.Errorf("%s is empty", file)
	}
	return secret, nil
}
