// Package acme obtains and renews certificates by ACME (RFC 8555) and keeps them in Secrets. It runs on the leader.
// plan.go decides what to order when; the protocol is github.com/mholt/acmez's. Package ingress says which
// certificates are wanted and allowed, answers the challenge http-01 on every peer, and tells users of problems.
package acme

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/network/ingress/acme/dns01"
)

const (
	// maxJobs run at a time, so that an order that waits for a name server does not hold up the others.
	maxJobs = 4
	// lookEvery bounds every wait, since the clock that expiry is measured by may be set. A look reads only memory.
	lookEvery = time.Hour
)

// Config is what a [Manager] is made from.
type Config struct {
	// Directory is the issuer's URL. Required.
	Directory string
	// Email is told of problems by some issuers; empty is none.
	Email string
	// HTTP speaks to the issuer; nil means http.DefaultClient.
	HTTP *http.Client
	// DNS proves the hosts of its domains by dns-01. Others, and all if it is nil, are proved by http-01.
	DNS *dns01.Solver
	// Client reads and writes Secrets and the ConfigMaps of challenges. Required.
	Client kubernetes.Interface
	// Changed asks for another [Manager.Sync]. It is called from other goroutines, and must not block. Required.
	Changed func()
	Logger  *slog.Logger // required
}

// Want is a certificate that is asked for.
type Want struct {
	Secret types.NamespacedName
	Hosts  []string       // in lower case; "*.example.com" is a wildcard
	Have   *corev1.Secret // from a cache, with at least what [Slim] leaves; nil: there is none
}

// Report is the outcome of a [Manager.Sync].
type Report struct {
	// Problems say why a Secret lacks the certificate that it should have.
	Problems map[types.NamespacedName]string
	// Leftover says why challenges that are over are still published; nil: none is.
	Leftover error
	// Next is when to call Sync again at the latest.
	Next time.Duration
}

// Manager has the certificates of one term of leadership. Make it with [New]. Its methods are for one goroutine.
type Manager struct {
	cfg      Config
	accounts *accounts
	journal  *journal
	known    map[types.NamespacedName]memory
	jobs     map[types.NamespacedName]*job
	sweeper  sweeper
	running  sync.WaitGroup
}

// job is an order or a question for advice that is under way.
type job struct {
	hosts  []string
	cancel context.CancelFunc
	done   chan func(memory) memory // gets what the job has learnt
}

// New returns a manager that does nothing until [Manager.Sync].
func New(cfg Config) *Manager {
	return &Manager{
		cfg: cfg, accounts: &accounts{cfg: cfg}, journal: &journal{client: cfg.Client, dns: cfg.DNS},
		known: map[types.NamespacedName]memory{}, jobs: map[types.NamespacedName]*job{},
	}
}

// Wait returns when all that Sync started is gone, which is soon after its context has ended.
func (m *Manager) Wait() { m.running.Wait() }

// Sync starts the orders that are due and ends those that nobody wants any more. They run under ctx, the term's.
func (m *Manager) Sync(ctx context.Context, wants []Want) Report {
	known := map[types.NamespacedName]memory{}
	for _, w := range wants {
		known[w.Secret] = m.known[w.Secret].forHosts(identifiers(w.Hosts))
	}
	m.known = known
	m.collect()
	report := Report{Problems: map[types.NamespacedName]string{}, Next: lookEvery}
	if len(m.jobs) == 0 { // else some challenges are in use
		m.sweeper.sweep(ctx, m.journal)
	}
	if report.Leftover = m.sweeper.err; report.Leftover != nil && len(m.jobs) == 0 {
		report.Next = min(report.Next, time.Until(m.sweeper.again))
	}
	for _, w := range wants {
		have := storedIn(w.Have).under(m.cfg.Directory)
		next := plan(time.Now(), have, known[w.Secret])
		if next.problem != "" {
			report.Problems[w.Secret] = next.problem
		}
		if next.after > 0 {
			report.Next = min(report.Next, next.after)
		}
		if next.action != wait && m.free(w.Secret) {
			m.start(ctx, next.action, w.Secret, have)
		}
	}
	return report
}

// collect takes in what jobs have learnt, and cancels those for hosts that are no longer wanted.
func (m *Manager) collect() {
	for secret, j := range m.jobs {
		mem, wanted := m.known[secret]
		wanted = wanted && slices.Equal(mem.hosts, j.hosts)
		select {
		case learnt := <-j.done:
			delete(m.jobs, secret)
			if wanted {
				m.known[secret] = learnt(mem)
			}
		default:
			if !wanted {
				j.cancel()
			}
		}
	}
}

// free tells whether a job for a Secret may start. Two orders with a common name take turns: the issuer may give
// both the same challenge, which the first to finish would remove.
func (m *Manager) free(secret types.NamespacedName) bool {
	for _, j := range m.jobs {
		for _, host := range m.known[secret].hosts {
			name := strings.TrimPrefix(host, "*.")
			if slices.Contains(j.hosts, name) || slices.Contains(j.hosts, "*."+name) {
				return false
			}
		}
	}
	return m.jobs[secret] == nil && len(m.jobs) < maxJobs
}

func (m *Manager) start(term context.Context, what action, secret types.NamespacedName, have stored) {
	mem := m.known[secret]
	ctx, cancel := context.WithCancel(term)
	j := &job{hosts: mem.hosts, cancel: cancel, done: make(chan func(memory) memory, 1)}
	m.jobs[secret] = j
	m.running.Go(func() {
		defer cancel()
		if what == askAdvice {
			m.noteIssuer(ctx, secret, have)
			j.done <- m.advise(ctx, secret, have)
		} else {
			j.done <- m.renew(term, ctx, secret, have, mem)
		}
		m.cfg.Changed()
	})
}

// renew orders a certificate and stores it. Its challenges are removed for as long as the term lasts, even if ctx
// has ended; after that the next leader does it.
func (m *Manager) renew(term, ctx context.Context, secret types.NamespacedName, have stored, mem memory) func(memory) memory {
	log := m.cfg.Logger.With("secret", secret.String(), "hosts", mem.hosts)
	o := m.newOrder(secret, have, mem)
	leaf, err := o.run(ctx)
	if err := o.withdraw(term); err != nil && term.Err() == nil {
		log.Warn("a challenge that is over was not removed, trying again later", "err", err)
	}
	now := time.Now()
	switch {
	case leaf != nil:
		log.Info("certificate obtained by ACME", "expires", leaf.NotAfter)
		return func(mem memory) memory { return mem.afterSuccess(now, leaf) }
	case err == nil || ctx.Err() != nil:
		return func(mem memory) memory { return mem }
	}
	f := failure{why: explain(err), at: now, secret: have.id(), rejected: rejected(err), retryAfter: o.pace.until}
	if !f.retryAfter.IsZero() {
		f.why += "; the issuer asks to wait until " + f.retryAfter.UTC().Format(time.RFC3339)
	}
	log.Warn("no certificate by ACME", "err", f.why)
	return func(mem memory) memory { return mem.afterFailure(f) }
}
