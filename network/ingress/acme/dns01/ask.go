package dns01

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/miekg/dns"
)

const (
	// askTimeout is for one question to one address.
	askTimeout = 3 * time.Second
	// packetSize passes every path without fragments (DNS flag day 2020).
	packetSize = 1232
)

var errNoServer = errors.New("no name server is known for it")

// resolve asks the configured resolvers, or the machine's.
func (s *Solver) resolve(ctx context.Context, name string, qtype uint16) (*dns.Msg, error) {
	resolvers := s.Resolvers
	if len(resolvers) == 0 {
		resolvers = s.system
	}
	if len(resolvers) == 0 {
		conf, err := dns.ClientConfigFromFile("/etc/resolv.conf")
		if err != nil {
			return nil, fmt.Errorf("find the machine's resolver: %w", err)
		}
		for _, addr := range conf.Servers {
			resolvers = append(resolvers, net.JoinHostPort(addr, conf.Port))
		}
	}
	failed := errors.New("the machine has no resolver")
	for _, addr := range resolvers {
		answer, err := s.ask(ctx, addr, name, qtype, true)
		if err == nil {
			return answer, nil
		}
		failed = err
	}
	return nil, failed
}

// askServers returns the first answer with authority, or the first referral.
func (s *Solver) askServers(ctx context.Context, servers []server, name string, qtype uint16) (*dns.Msg, error) {
	failed := errNoServer
	for _, one := range servers {
		addrs, err := s.addresses(ctx, one)
		if err != nil {
			failed = err
		}
		for _, addr := range addrs {
			answer, err := s.ask(ctx, addr, name, qtype, false)
			switch {
			case err != nil:
				failed = err
			case answer.Authoritative || referral(answer) != "":
				return answer, nil
			default:
				failed = fmt.Errorf("%s (%s) answers without authority; a router may be answering in its place", one.name, addr)
			}
		}
	}
	return nil, failed
}

func (s *Solver) addresses(ctx context.Context, of server) (addrs []string, err error) {
	if len(of.addrs) > 0 {
		return of.addrs, nil
	}
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		answer, err := s.resolve(ctx, of.name, qtype)
		if err != nil {
			return addrs, err
		}
		for _, rr := range answer.Answer {
			if addr := addressIn(rr); addr != "" {
				addrs = append(addrs, addr)
			}
		}
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("the name server %s has no address", of.name)
	}
	return addrs, nil
}

// addressIn is ADDR:53 of an A or AAAA record; "" of others.
func addressIn(rr dns.RR) string {
	switch rr := rr.(type) {
	case *dns.A:
		return net.JoinHostPort(rr.A.String(), "53")
	case *dns.AAAA:
		return net.JoinHostPort(rr.AAAA.String(), "53")
	}
	return ""
}

// ask returns an answer with NOERROR or NXDOMAIN.
func (s *Solver) ask(ctx context.Context, addr, name string, qtype uint16, recurse bool) (*dns.Msg, error) {
	question := new(dns.Msg).SetQuestion(name, qtype).SetEdns0(packetSize, false)
	question.RecursionDesired = recurse
	send := s.exchange
	if send == nil {
		send = exchange
	}
	answer, err := send(ctx, question, addr)
	if err == nil && answer.Rcode != dns.RcodeSuccess && answer.Rcode != dns.RcodeNameError {
		err = errors.New(dns.RcodeToString[answer.Rcode])
	}
	if err != nil {
		return nil, fmt.Errorf("ask %s for %s %s: %w", addr, name, dns.TypeToString[qtype], err)
	}
	return answer, nil
}

// exchange asks by UDP, and by TCP if a packet is lost or too small.
func exchange(ctx context.Context, question *dns.Msg, addr string) (*dns.Msg, error) {
	answer, _, err := (&dns.Client{Timeout: askTimeout}).ExchangeContext(ctx, question, addr)
	if err != nil || answer.Truncated {
		answer, _, err = (&dns.Client{Net: "tcp", Timeout: askTimeout}).ExchangeContext(ctx, question, addr)
	}
	return answer, err
}
