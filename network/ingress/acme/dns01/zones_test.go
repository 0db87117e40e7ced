package dns01

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// internet is name servers in memory, each with its records by its address.
type internet map[string]string

const example = `
example.test.                         NS    ns1.example.test.
*.example.test.                       CNAME router.elsewhere.test.
_acme-challenge.shop.example.test.    CNAME hop.example.test.
hop.example.test.                     CNAME shop.acme.other.test.
_acme-challenge.loop.example.test.    CNAME _acme-challenge.loop.example.test.
_acme-challenge.odd.example.test.     CNAME a\;b.example.test.
child.example.test.                   NS    ns1.example.test.
ns1.example.test.                     A     192.0.2.1
`

func newInternet() internet {
	return internet{
		// The LAN's resolver has a zone example.test of its own.
		"192.0.2.53:53": `
test.          NS a.nic.test.
a.nic.test.    A  192.0.2.9
example.test.  NS router.lan.
lan.           NS router.lan.
home.arpa.     NS router.lan.
router.lan.    A  192.0.2.53
ns.host.test.  A  192.0.2.3`,
		"192.0.2.9:53": `
example.test.     NS ns1.example.test.
example.test.     NS ns2.example.test.
ns1.example.test. A  192.0.2.1
ns2.example.test. A  192.0.2.2
other.test.       NS ns.host.test.`,
		"192.0.2.1:53": example, "192.0.2.2:53": example,
		"192.0.2.3:53": "other.test. NS ns.host.test.\nacme.other.test. NS ns.host.test.",
	}
}

func (in internet) solver() *Solver {
	return &Solver{exchange: in.exchange, system: []string{"192.0.2.53:53"}}
}

func (in internet) exchange(_ context.Context, question *dns.Msg, addr string) (*dns.Msg, error) {
	text, ok := in[addr]
	if !ok {
		return nil, errors.New("timeout")
	}
	answer, q, refers := new(dns.Msg).SetReply(question), question.Question[0], addr == "192.0.2.9:53"
	var wild []dns.RR
	exists := false
	for line := range strings.Lines(strings.TrimSpace(text)) {
		rr, err := dns.NewRR(line)
		if err != nil {
			return nil, err
		}
		h := rr.Header()
		exists = exists || h.Name == q.Name
		switch {
		case refers && h.Rrtype == dns.TypeNS && dns.IsSubDomain(h.Name, q.Name):
			answer.Ns = append(answer.Ns, rr)
		case h.Name == q.Name && (h.Rrtype == q.Qtype || h.Rrtype == dns.TypeCNAME):
			answer.Answer = append(answer.Answer, rr)
		case h.Rrtype == dns.TypeA:
			answer.Extra = append(answer.Extra, rr)
		case strings.HasPrefix(h.Name, "*.") && dns.IsSubDomain(h.Name[2:], q.Name) && !strings.Contains(q.Name, "child"):
			h.Name, wild = q.Name, append(wild, rr)
		}
	}
	if !exists {
		answer.Answer = wild
	}
	answer.Authoritative = len(answer.Ns) == 0
	return answer, nil
}

func TestLocate(t *testing.T) {
	for host, want := range map[string]string{
		"example.test":         "_acme-challenge.example.test. in example.test. at ns1.example.test. ns2.example.test.",
		"a.b.example.test":     "_acme-challenge.a.b.example.test. in example.test. at ns1.example.test. ns2.example.test.",
		"a.child.example.test": "_acme-challenge.a.child.example.test. in child.example.test. at ns1.example.test.",
		"shop.example.test":    "shop.acme.other.test. in acme.other.test. at ns.host.test.",
		"nas.lan":              "_acme-challenge.nas.lan. in lan. at router.lan.",
		"nas.home.arpa":        "_acme-challenge.nas.home.arpa. in home.arpa. at router.lan.",
		"loop.example.test":    "may form a loop",
		"odd.example.test":     "is not a host name",
		"nowhere.invalid":      "no name server is known",
	} {
		c, err := newInternet().solver().Locate(t.Context(), host, "v")
		got := c.Name + " in " + c.Zone + " at"
		for _, s := range c.servers {
			got += " " + s.name
		}
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && got != want {
			t.Errorf("%s: %s, %v; want %s", host, got, err, want)
		}
	}
	s := newInternet().solver()
	s.Resolvers = s.system
	if c, err := s.Locate(t.Context(), "example.test", "v"); err != nil || c.servers[0].name != "router.lan." {
		t.Errorf("by configured resolvers: %+v, %v", c, err)
	}
}

func TestAwait(t *testing.T) {
	const txt = "\n_acme-challenge.example.test. TXT other\n_acme-challenge.example.test. TXT v"
	for name, c := range map[string]struct {
		have, away []string
		want       string
	}{
		"all have it":           {have: []string{"1", "2"}},
		"one is away":           {have: []string{"1"}, away: []string{"2"}},
		"one lags":              {have: []string{"1"}, want: "ns2.example.test. does not answer it"},
		"only the LAN's has it": {have: []string{"53"}, want: "ns1.example.test. does not answer it"},
		"all are away":          {have: []string{"53"}, away: []string{"1", "2"}, want: "timeout"},
	} {
		synctest.Test(t, func(t *testing.T) {
			in := newInternet()
			challenge, err := in.solver().Locate(t.Context(), "example.test", "v")
			must(t, err)
			for _, n := range c.have {
				in["192.0.2."+n+":53"] = strings.TrimSpace(in["192.0.2."+n+":53"]) + txt
			}
			for _, n := range c.away {
				delete(in, "192.0.2."+n+":53")
			}
			began := time.Now()
			err = in.solver().Await(t.Context(), challenge)
			if (err == nil) != (c.want == "") || err != nil && (!strings.Contains(err.Error(), c.want) || time.Since(began) < propagation) {
				t.Errorf("%s: %v, want %q", name, err, c.want)
			}
		})
	}
}

// Behind a firewall only the resolver can be asked, and it has been asked before the record was made.
func TestAwaitOutlastsACachedAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, expires := Record{"example.test.", "_acme-challenge.example.test.", "v"}, time.Now().Add(30*time.Minute)
		s := &Solver{Resolvers: []string{"192.0.2.53:53"}}
		s.exchange = func(_ context.Context, question *dns.Msg, addr string) (*dns.Msg, error) {
			answer, left := new(dns.Msg).SetReply(question), time.Until(expires)
			if addr != s.Resolvers[0] {
				return nil, errors.New("timeout")
			} else if left > 0 {
				answer.Ns = []dns.RR{&dns.SOA{Hdr: dns.RR_Header{Ttl: uint32(left.Seconds())}}}
			} else {
				answer.Answer = []dns.RR{&dns.TXT{Txt: []string{r.Value}}}
			}
			return answer, nil
		}
		must(t, s.Await(t.Context(), Challenge{r, []server{{"ns1.example.test.", []string{"192.0.2.1:53"}}}}))
	})
}

// A zone that cannot be written leaves nothing to remove.
func TestRemoveWhatWasNeverAdded(t *testing.T) {
	in, r := newInternet(), Record{"other.test.", "_acme-challenge.other.test.", "v"}
	s := in.solver()
	s.Provider = Hook{Program: "/bin/false"}
	must(t, s.Remove(t.Context(), r))
	in["192.0.2.3:53"] += "\n" + r.Name + " TXT v"
	if s.Remove(t.Context(), r) == nil {
		t.Error("a record that is still answered counts as removed")
	}
}

func TestProves(t *testing.T) {
	s := &Solver{Domains: []string{"Example.test."}}
	got := slices.DeleteFunc([]string{"example.test", "*.example.test", "badexample.test", "*.test"}, func(h string) bool { return !s.Proves(h) })
	if len(got) != 2 || got[1] != "*.example.test" || (*Solver)(nil).Proves("a.test") || !new(Solver).Proves("a.test") {
		t.Errorf("it proves %v", got)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
