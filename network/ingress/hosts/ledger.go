// Package hosts decides which namespace has a host name: the first that named it, and those it shares with. The
// order is a [Ledger] that the leader writes, so it depends on no clock and on no object's age. It is pure; package
// ingress keeps the ledger in a ConfigMap and builds its table and its certificate orders by the answers.
package hosts

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// Any is the host of rules that name none.
	Any = "*"
	// Default stands for the default backend that answers for hosts without a rule.
	Default = "(default)"

	// quota bounds a namespace's lines in the ledger's text, in bytes, so that one cannot fill the ConfigMap for all.
	// It is enough for about 1000 hosts.
	quota = 96 << 10
)

// Claim says that a namespace names a host.
type Claim struct {
	Host      string // in lower case; "*.example.com", [Any] or [Default]
	Namespace string
	// Gateway is NAMESPACE/NAME of the one through which it does; "": by an Ingress. Its allowedRoutes say who shares
	// hosts there, and a wildcard stands for any number of labels.
	Gateway string
	// Certificate says that it asks for no requests, only to have a certificate.
	Certificate bool
}

// Entry is a claim in the ledger.
type Entry struct {
	Claim
	// Kept says that it is older than the ledger. Such claims share with each other, as they did before.
	Kept bool
}

// Ledger has the claims that exist, the first one first.
type Ledger []Entry

// Seen is a claim with the resourceVersion of an object that makes it.
type Seen struct {
	Claim
	Revision uint64
}

// SeenIn is a claim of an object with this resourceVersion.
func SeenIn(resourceVersion string, c Claim) Seen {
	revision, _ := strconv.ParseUint(resourceVersion, 10, 64) // the store's are numbers; others go by their names
	return Seen{c, revision}
}

// Exact tells whether a host is one name, and no wildcard or the like.
func Exact(host string) bool { return host != "" && host != Default && host[0] != '*' }

// Next is the ledger once these are all claims. Those it has keep their place. New ones follow in the order in which
// their objects were last written, and are kept if first says that there has been no ledger.
func (l Ledger) Next(seen []Seen, first bool) Ledger {
	fresh := make(map[Claim]bool, len(seen))
	for _, s := range seen {
		fresh[s.Claim] = true
	}
	var next Ledger
	add := func(e Entry) {
		if fresh[e.Claim] {
			delete(fresh, e.Claim)
			next = append(next, e)
		}
	}
	for _, e := range l {
		add(e)
	}
	seen = slices.DeleteFunc(slices.Clone(seen), func(s Seen) bool { return !fresh[s.Claim] })
	slices.SortFunc(seen, func(a, b Seen) int {
		if a.Revision != b.Revision {
			return cmp.Compare(a.Revision, b.Revision)
		}
		return strings.Compare(Entry{Claim: a.Claim}.line(), Entry{Claim: b.Claim}.line())
	})
	for _, s := range seen {
		add(Entry{s.Claim, first})
	}
	return next
}

// String has a line for each entry: host, namespace, and then what applies of "gateway=NAMESPACE/NAME",
// "certificate" and "kept". It leaves out what is beyond a namespace's quota, which so stays behind all others.
func (l Ledger) String() string {
	var text strings.Builder
	used := map[string]int{}
	for _, e := range l {
		line := e.line()
		if used[e.Namespace] += len(line); used[e.Namespace] <= quota {
			text.WriteString(line)
		}
	}
	return text.String()
}

func (e Entry) line() string {
	line := e.Host + " " + e.Namespace
	if e.Gateway != "" {
		line += " gateway=" + e.Gateway
	}
	if e.Certificate {
		line += " certificate"
	}
	if e.Kept {
		line += " kept"
	}
	return line + "\n"
}

// Parse reads what [Ledger.String] wrote. With an error it still returns the lines that can be read. Words that it
// does not know are those of a later version.
func Parse(text string) (l Ledger, err error) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 1 {
			err = fmt.Errorf("the line %q names no namespace", words[0])
		}
		if len(words) < 2 {
			continue
		}
		e := Entry{Claim: Claim{Host: words[0], Namespace: words[1]}}
		for _, word := range words[2:] {
			if name, ok := strings.CutPrefix(word, "gateway="); ok {
				e.Gateway = name
			}
			e.Certificate, e.Kept = e.Certificate || word == "certificate", e.Kept || word == "kept"
		}
		l = append(l, e)
	}
	return l, err
}
