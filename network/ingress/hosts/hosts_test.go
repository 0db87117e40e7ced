package hosts

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// decide reads a ledger whose lines end in semicolons. shares has pairs such as "a>b".
func decide(t *testing.T, text, shares string) (*Holders, Ledger) {
	t.Helper()
	l, err := Parse(strings.ReplaceAll(text, ";", "\n"))
	if err != nil {
		t.Fatal(err)
	}
	return Site{}.Decide(l, func(holder, other string) bool { return strings.Contains(shares, holder+">"+other) }), l
}

func TestLastClaim(t *testing.T) {
	for _, tt := range []struct{ name, ledger, shares, holder string }{ // holder "": it is granted
		{"another host", "x.org a; y.org b", "", ""},
		{"the same host", "x.org a; x.org b", "", "a"},
		{"shared", "x.org a; x.org b", "a>b", ""},
		{"the second cannot share", "x.org a; x.org b; x.org c", "b>a a>b b>c", "a"},
		{"only the holder has to", "x.org a; x.org b; x.org c", "a>b a>c", ""},
		{"older than the ledger", "x.org a kept; x.org b kept", "", ""},
		{"which then adds TLS", "x.org a kept; x.org b kept; x.org b certificate", "", ""},
		{"and a third comes", "x.org a kept; x.org b kept; x.org c", "", "a"},
		{"below a wildcard", "*.org a; x.org b", "", "a"},
		{"two labels below", "*.org a; y.x.org b", "", ""},
		{"two below a Gateway's", "*.org a gateway=a/g; y.x.org b", "", "a"},
		{"a wildcard above", "x.org a; *.org b", "", ""},
		{"the host's holder decides, not the wildcard's", "*.org a; x.org b; x.org c", "a>b a>c", "b"},
		{"a refused wildcard holds nothing", "*.org a; *.org b; x.org c", "a>c", ""},
		{"no host", "* a; * b", "", "a"},
		{"no host holds no hosts", "* a; x.org b", "", ""},
		{"nor does a wildcard certificate", "*.org a certificate; x.org b", "", ""},
		{"a certificate for another's host", "x.org a; x.org b certificate", "", "a"},
		{"routes of one Gateway", "x.org a gateway=c/g; x.org b gateway=c/g", "", ""},
		{"of two", "x.org a gateway=a/g; x.org b gateway=b/g", "", "a"},
		{"a route after an Ingress", "x.org a; x.org a gateway=c/g; x.org b gateway=c/g", "", "a"},
		{"an Ingress after a route", "x.org a gateway=c/g; x.org b", "", "a"},
	} {
		h, l := decide(t, tt.ledger, tt.shares)
		got := ""
		if taken, ok := errors.AsType[*Taken](h.Refused(l[len(l)-1].Claim)); ok {
			got = taken.Holder.Namespace
		}
		if got != tt.holder {
			t.Errorf("%s: refused for %q, want %q", tt.name, got, tt.holder)
		}
	}
}

func TestCertify(t *testing.T) {
	for _, tt := range []struct{ ledger, shares, host, want string }{ // b asks
		{"x.org b; x.org b certificate", "", "X.org", "<nil>"},
		{"x.org b", "", "x.org", "not assigned"},
		{"x.org a; x.org b certificate", "", "x.org", "belongs to the namespace a"},
		{"x.org a; x.org b certificate", "a>b", "x.org", "<nil>"},
		{"*.org a; x.org b certificate", "", "x.org", "namespace a"},
		{"x.org a; *.org b certificate", "", "*.org", "overlaps with x.org"},
		{"x.org a; *.org b certificate", "a>b", "*.org", "<nil>"},
		{"x.org a kept; *.org b certificate kept", "", "*.org", "<nil>"},
		{"*.org b certificate; x.org a", "", "*.org", "<nil>"},
		{"*.org a certificate; *.org b certificate", "", "*.org", "namespace a"},
		{"y.x.org a; *.org b certificate", "", "*.org", "<nil>"},
	} {
		h, _ := decide(t, tt.ledger, tt.shares)
		if got := fmt.Sprint(h.Certify("b", tt.host)); !strings.Contains(got, tt.want) {
			t.Errorf("%s: %s, want %s", tt.ledger, got, tt.want)
		}
	}
}

// Claims come and go, objects are rewritten, revisions begin anew as after a restore, and the ledger is stored between
// all steps. Whoever has a host keeps it until its own claim goes.
func TestWalk(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		var ledger Ledger
		var seen []Seen
		had := map[Claim]bool{}
		for range 200 {
			c := Claim{Host: []string{"x.org", "y.org", "*.org", Any}[random.IntN(4)], Namespace: string(rune('a' + random.IntN(3)))}
			i := slices.IndexFunc(seen, func(s Seen) bool { return s.Claim == c })
			if i >= 0 {
				seen, had = slices.Delete(seen, i, i+1), nil // a waiting claim may move up
			} else {
				seen = append(seen, Seen{Claim: c})
			}
			for i := range seen {
				seen[i].Revision = random.Uint64()
			}
			var err error
			if ledger, err = Parse(ledger.Next(seen, false).String()); err != nil || len(ledger) != len(seen) {
				t.Fatalf("seed %d: %v of %v: %v", seed, ledger, seen, err)
			}
			h, has, holder := Site{}.Decide(ledger, func(a, b string) bool { return a == b }), map[Claim]bool{}, map[string]string{}
			for i, e := range ledger {
				has[e.Claim] = h.Refused(e.Claim) == nil
				if e.Claim != seen[i].Claim || had[e.Claim] && !has[e.Claim] || has[e.Claim] && holder[e.Host] != "" {
					t.Fatalf("seed %d: %v has lost its place or its host, or shares it:\n%s", seed, e, ledger)
				}
				if has[e.Claim] {
					holder[e.Host] = e.Namespace
				}
			}
			had = has
		}
	}
}

func TestOneNamespaceCannotFillTheLedger(t *testing.T) {
	var seen []Seen
	for i := range 50000 {
		seen = append(seen, Seen{Claim{Host: fmt.Sprintf("host-%d.example.org", i), Namespace: "a"}, 1})
	}
	text := Ledger{}.Next(append(seen, Seen{Claim{Host: "x.org", Namespace: "b"}, 2}), false).String()
	if len(text) > 2*quota || !strings.HasSuffix(text, "x.org b\n") {
		t.Errorf("%d bytes that end in %q", len(text), text[len(text)-40:])
	}
}
