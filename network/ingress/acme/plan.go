package acme

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// rejectedPause follows an order that the issuer rejected: it allows few (Let's Encrypt: 5 an hour and host).
	// troublePause follows other failures. Both double up to maxPause.
	rejectedPause, troublePause, maxPause = 15 * time.Minute, time.Minute, 6 * time.Hour
	// freeRepeats is how many fresh certificates for the same hosts are replaced at once. More mean that something
	// deletes the Secret or that the clock is wrong, and issuers allow few (Let's Encrypt: 5 a week).
	freeRepeats = 2
)

// origin says who made a Secret.
type origin int

const (
	none origin = iota // there is no Secret
	rookery
	certManager
	user
)

// stored is what a Secret holds.
type stored struct {
	origin origin
	uid    string
	leaf   *x509.Certificate // nil: no certificate with its key
	issuer string            // the directory that Rookery has ordered it from; "": unknown
	// outdated: another issuer is set now.
	outdated bool
}

// under returns what a Secret holds while an issuer is set.
func (s stored) under(directory string) stored {
	s.outdated = s.origin == rookery && s.issuer != "" && strings.TrimSuffix(s.issuer, "/") != strings.TrimSuffix(directory, "/")
	return s
}

// id changes when the Secret is deleted or gets another certificate.
func (s stored) id() string {
	if s.leaf == nil {
		return fmt.Sprint(s.origin, s.uid)
	}
	return fmt.Sprintf("%d %s %x", s.origin, s.uid, s.leaf.Signature)
}

// memory is what a leader knows of the orders for one Secret and one set of hosts. Its times are of the monotonic
// clock, except advice.renew.
type memory struct {
	hosts  []string
	failed failure
	advice advice
	// Until fresh, the certificate that was obtained last needs no renewal. repeats counts the orders in a row that
	// came earlier than that.
	obtained, fresh time.Time
	repeats         int
}

// failure is the last of some failed orders in a row. The zero value is none.
type failure struct {
	why        string
	count      int
	at         time.Time
	secret     string    // stored.id at the time
	rejected   bool      // by the issuer
	retryAfter time.Time // the issuer's word; zero: it gave none
}

// advice is the issuer's word on when to renew a certificate (ARI, RFC 9773).
type advice struct {
	secret string    // stored.id that it is about
	renew  time.Time // zero: it gave none
	again  time.Time // when to ask again
}

// forHosts is what still counts once these hosts are wanted: a corrected host waits out no pause.
func (m memory) forHosts(hosts []string) memory {
	if slices.Equal(m.hosts, hosts) {
		return m
	}
	return memory{hosts: hosts, advice: m.advice}
}

// afterFailure notes a failed order.
func (m memory) afterFailure(f failure) memory {
	f.count = m.failed.count + 1
	m.failed = f
	return m
}

// afterSuccess notes a new certificate.
func (m memory) afterSuccess(now time.Time, leaf *x509.Certificate) memory {
	next := memory{hosts: m.hosts, obtained: now, fresh: now.Add(life(leaf) / 3)}
	if now.Before(m.fresh) {
		next.repeats = m.repeats + 1
	}
	return next
}

type action int

const (
	wait action = iota
	order
	askAdvice
)

// step is what to do about one Secret.
type step struct {
	action  action
	after   time.Duration // of wait: when to look again; 0: when something changes
	problem string        // for the user; "": there is none
}

// plan decides what to order when.
func plan(now time.Time, s stored, m memory) step {
	due := dueAt(s, m)
	switch {
	case now.Before(due) && s.origin != rookery:
		return step{after: due.Sub(now)}
	case now.Before(due) && (m.advice.secret != s.id() || !now.Before(m.advice.again)):
		return step{action: askAdvice}
	case now.Before(due):
		return step{after: min(due.Sub(now), m.advice.again.Sub(now))}
	case s.origin == user:
		return step{problem: lack(s, m.hosts) + ", and is left alone because ACME did not make it: delete it, or annotate it with " + Annotation + "=true"}
	}
	if at := retryAt(s, m.failed); now.Before(at) {
		return step{after: at.Sub(now), problem: m.failed.why}
	}
	if m.repeats >= freeRepeats && now.Before(m.fresh) {
		// A day at most: Let's Encrypt allows another one for the same hosts about that often.
		pause := backoff.Delay(m.repeats-freeRepeats, time.Hour, 24*time.Hour)
		if left := min(pause-now.Sub(m.obtained), m.fresh.Sub(now)); left > 0 {
			return step{after: left, problem: "its last certificates were each replaced soon after issue, " +
				"so the next order is delayed: check that nothing else deletes or writes the Secret, " +
				"and that the leader's clock is right"}
		}
	}
	return step{action: order, problem: m.failed.why}
}

// dueAt is when a Secret needs a new certificate; zero: it does already.
func dueAt(s stored, m memory) time.Time {
	if s.leaf == nil || s.outdated || missing(s.leaf, m.hosts) != "" {
		return time.Time{}
	}
	// Others, cert-manager among them, renew when a third is left. Once only a quarter is, they do not any more.
	latest := s.leaf.NotAfter.Add(-life(s.leaf) / 4)
	switch {
	case s.origin != rookery:
		return latest
	case m.advice.secret != s.id() || m.advice.renew.IsZero():
		return s.leaf.NotAfter.Add(-life(s.leaf) / 3)
	case m.advice.renew.Before(latest):
		return m.advice.renew
	}
	return latest
}

// retryAt is when the pause after a failure ends. Changing the Secret ends ours, but not the issuer's.
func retryAt(s stored, f failure) time.Time {
	if f.count == 0 || f.secret != s.id() {
		return f.retryAfter
	}
	pause := backoff.Delay(f.count-1, troublePause, maxPause)
	if f.rejected {
		pause = backoff.Delay(f.count-1, rejectedPause, maxPause)
	}
	if s.leaf != nil && s.leaf.NotAfter.After(f.at) { // there are more attempts before it expires
		pause = min(pause, max(s.leaf.NotAfter.Sub(f.at)/2, troublePause))
	}
	if at := f.at.Add(pause); at.After(f.retryAfter) {
		return at
	}
	return f.retryAfter
}

func life(leaf *x509.Certificate) time.Duration { return leaf.NotAfter.Sub(leaf.NotBefore) }

// lack says why a Secret is due.
func lack(s stored, hosts []string) string {
	if s.leaf == nil {
		return "the Secret holds no certificate with its key"
	}
	if host := missing(s.leaf, hosts); host != "" {
		return "the Secret has no certificate for " + host
	}
	return "the Secret's certificate expires on " + s.leaf.NotAfter.UTC().Format(time.DateOnly)
}

// missing is a host or wildcard that a certificate is not for; "" if it is for all.
func missing(leaf *x509.Certificate, hosts []string) string {
	for _, host := range hosts {
		if !slices.Contains(leaf.DNSNames, host) && !slices.Contains(leaf.DNSNames, wildcardOf(host)) {
			return host
		}
	}
	return ""
}

func wildcardOf(host string) string {
	_, parent, _ := strings.Cut(host, ".")
	return "*." + parent
}

// identifiers are the hosts of an order: sorted, and without those that a wildcard among them stands for, which
// Let's Encrypt refuses.
func identifiers(hosts []string) []string {
	out := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		return host != wildcardOf(host) && slices.Contains(hosts, wildcardOf(host))
	})
	slices.Sort(out)
	return slices.Compact(out)
}
