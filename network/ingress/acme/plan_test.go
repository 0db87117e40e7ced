package acme

import (
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

const day = 24 * time.Hour

var epoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// aged is a Secret whose certificate is that old at epoch.
func aged(by origin, age, life time.Duration, hosts ...string) stored {
	begin := epoch.Add(-age)
	return stored{origin: by, uid: "u", leaf: &x509.Certificate{NotBefore: begin, NotAfter: begin.Add(life), DNSNames: hosts, Signature: fmt.Append(nil, begin)}}
}

func TestPlan(t *testing.T) {
	a := []string{"a.test"}
	young, old, short := aged(rookery, day, 90*day, "a.test"), aged(rookery, 61*day, 90*day, "a.test"), aged(rookery, 0, 30*time.Minute, "a.test")
	advised := func(s stored, renew, again time.Duration) memory {
		m := memory{hosts: a, advice: advice{secret: s.id(), again: epoch.Add(again)}}
		if renew != 0 {
			m.advice.renew = epoch.Add(renew)
		}
		return m
	}
	failed := func(s stored, count int, rejected bool, retryAfter time.Duration) memory {
		return memory{hosts: a, failed: failure{why: "no", count: count, at: epoch, secret: s.id(), rejected: rejected, retryAfter: epoch.Add(retryAfter)}}
	}
	ending := aged(rookery, 24*time.Minute, 30*time.Minute, "a.test")
	for name, c := range map[string]struct {
		secret stored
		memory memory
		want   step
	}{
		"no Secret":                    {stored{}, memory{hosts: a}, step{action: order}},
		"a damaged one":                {stored{origin: rookery}, memory{hosts: a}, step{action: order}},
		"a host is added":              {young, memory{hosts: []string{"a.test", "b.test"}}, step{action: order}},
		"a wildcard covers a host":     {aged(user, 0, 80*day, "*.test"), memory{hosts: a}, step{after: 60 * day}},
		"a host covers no wildcard":    {young, memory{hosts: []string{"*.test"}}, step{action: order}},
		"a third is left":              {old, memory{hosts: a}, step{action: order}},
		"the issuer is asked":          {young, memory{hosts: a}, step{action: askAdvice}},
		"and asked again":              {young, advised(young, 50*day, 0), step{action: askAdvice}},
		"minutes of life":              {short, advised(short, 0, day), step{after: 20 * time.Minute}},
		"advice to renew soon":         {young, advised(young, time.Hour, day), step{after: time.Hour}},
		"advice to renew now":          {young, advised(young, -time.Hour, day), step{action: order}},
		"advice to renew later":        {old, advised(old, 2*day, 9*day), step{after: 2 * day}},
		"advice beyond the end":        {old, advised(old, 40*day, 9*day), step{after: 6*day + 12*time.Hour}},
		"advice on the one before":     {young, advised(old, -time.Hour, day), step{action: askAdvice}},
		"rejected":                     {stored{}, failed(stored{}, 1, true, 0), step{after: 15 * time.Minute, problem: "no"}},
		"rejected often":               {stored{}, failed(stored{}, 99, true, 0), step{after: 6 * time.Hour, problem: "no"}},
		"the issuer is away":           {stored{}, failed(stored{}, 2, false, 0), step{after: 2 * time.Minute, problem: "no"}},
		"rejected near the end":        {ending, failed(ending, 1, true, 0), step{after: 3 * time.Minute, problem: "no"}},
		"Retry-After":                  {stored{}, failed(stored{}, 1, true, 2*day), step{after: 2 * day, problem: "no"}},
		"a corrected host":             {stored{}, failed(stored{}, 5, true, 2*day).forHosts([]string{"b.test"}), step{action: order}},
		"deleted in a pause":           {stored{}, failed(old, 5, true, 0), step{action: order, problem: "no"}},
		"deleted before Retry-After":   {stored{}, failed(old, 5, true, day), step{after: day, problem: "no"}},
		"deleted again and again":      {stored{}, memory{hosts: a, obtained: epoch, fresh: epoch.Add(day), repeats: 2}, step{after: time.Hour, problem: "replaced soon after"}},
		"cert-manager may still renew": {aged(certManager, 61*day, 88*day, "a.test"), memory{hosts: a}, step{after: 5 * day}},
		"cert-manager has left":        {aged(certManager, 68*day, 90*day, "a.test"), memory{hosts: a}, step{action: order}},
		"cert-manager's lacks a host":  {aged(certManager, 0, 90*day, "b.test"), memory{hosts: a}, step{action: order}},
		"a user's ends":                {aged(user, 80*day, 90*day, "a.test"), memory{hosts: a}, step{problem: "expires on 2027-01-11, and is left alone"}},
		"a user's is for another host": {aged(user, 0, 90*day, "b.test"), memory{hosts: a}, step{problem: "no certificate for a.test"}},
		"a user's is empty":            {stored{origin: user}, memory{hosts: a}, step{problem: "holds no certificate"}},
	} {
		got := plan(epoch, c.secret, c.memory)
		if got.action != c.want.action || got.after != c.want.after || !strings.Contains(got.problem, c.want.problem) || (got.problem == "") != (c.want.problem == "") {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// A year in which orders fail, leaders change, and the clock may be so far ahead that each new certificate looks old.
// The plan never sleeps past an expiry, and keeps within the issuer's limits.
func TestPlanWalk(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		life, ahead := []time.Duration{day, 6 * day, 90 * day}[r.IntN(3)], time.Duration(0)
		if seed%4 == 0 {
			life, ahead = 90*day, 100*day
		}
		now, s, m := epoch, stored{}, memory{hosts: []string{"a.test"}}
		var issued []time.Time
		var retryAfter time.Time
		for now.Before(epoch.Add(365 * day)) {
			switch next := plan(now, s, m); {
			case next.action == wait && next.after <= 0:
				t.Fatalf("seed %d: waits for ever: %+v", seed, next)
			case next.action == wait:
				if now = now.Add(next.after); ahead == 0 && s.leaf != nil && now.After(s.leaf.NotAfter) {
					t.Fatalf("seed %d: slept past the expiry", seed)
				}
			case next.action == askAdvice:
				m.advice = advice{secret: s.id(), again: now.Add(adviceMax), renew: s.leaf.NotBefore.Add(life/2 + time.Duration(r.Int64N(int64(life))))}
				if r.IntN(20) == 0 {
					m = memory{hosts: m.hosts} // another leader
				}
			case now.Before(retryAfter):
				t.Fatalf("seed %d: orders before Retry-After", seed)
			case m.failed.count < 3 && r.IntN(2) == 0:
				retryAfter = now.Add(time.Duration(r.IntN(60)) * time.Minute)
				m = m.afterFailure(failure{why: "no", at: now, secret: s.id(), rejected: r.IntN(2) == 0, retryAfter: retryAfter})
			default:
				s = aged(rookery, epoch.Sub(now)+ahead, life, "a.test")
				m, issued = m.afterSuccess(now, s.leaf), append(issued, now)
				if n := len(issued); n > 8 && now.Sub(issued[n-9]) < day {
					t.Fatalf("seed %d: nine certificates in a day", seed)
				}
			}
		}
	}
}

func TestIdentifiers(t *testing.T) {
	got := identifiers([]string{"b.x.test", "x.test", "*.x.test", "a.b.x.test", "x.test"})
	if want := []string{"*.x.test", "a.b.x.test", "x.test"}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestRetryAfter(t *testing.T) {
	theirs := epoch.Add(-400 * day)
	for value, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-5": 0, "90": 90 * time.Second, "4000000000": maxRetryAfter, theirs.Add(time.Hour).Format(http.TimeFormat): time.Hour,
	} {
		if got := retryAfter(http.Header{"Retry-After": {value}, "Date": {theirs.Format(http.TimeFormat)}}, epoch); got != want {
			t.Errorf("%q: %v, want %v", value, got, want)
		}
	}
}
