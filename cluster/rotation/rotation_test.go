package rotation

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestNextStep(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	rec := func(step Step) Record {
		return Record{Step: step, CA: "new", Before: "old", Bridges: []string{"new by old", "old by older"}}
	}
	has := func(step Step) string { return identity.MarkAuthorities(rec(step).Certificates()) }
	alive := func(mark string) Peer { return Peer{Name: "x", Alive: true, Mark: mark} }
	off := Peer{Name: "off"}
	long := time.Hour
	for name, tc := range map[string]struct {
		step   Step
		peers  []Peer
		steady time.Duration
		until  time.Time
		want   Step
		look   time.Duration
	}{
		"nobody has the new CA":           {Spread, []Peer{alive("")}, long, time.Time{}, Spread, time.Second},
		"one does not have it yet":        {Spread, []Peer{alive(has(Spread)), alive("")}, long, time.Time{}, Spread, time.Second},
		"all have it, since now":          {Spread, []Peer{alive(has(Spread))}, 0, time.Time{}, Spread, Spread.settle()},
		"all have it":                     {Spread, []Peer{alive(has(Spread)), alive(has(Spread))}, long, time.Time{}, Exchange, 0},
		"who is off is not waited for":    {Spread, []Peer{alive(has(Spread)), off}, long, time.Time{}, Exchange, 0},
		"one still shows the old CA":      {Exchange, []Peer{alive(has(Exchange)), alive(has(Spread))}, long, time.Time{}, Exchange, time.Second},
		"all show the new one, since now": {Exchange, []Peer{alive(has(Exchange))}, Exchange.settle() / 2, time.Time{}, Exchange, Exchange.settle() / 2},
		"all show the new one":            {Exchange, []Peer{alive(has(Exchange)), off}, long, time.Time{}, Done, 0},
		"the old one is kept":             {Exchange, []Peer{alive(has(Exchange))}, long, now.Add(time.Hour), Exchange, time.Hour},
		"it was kept long enough":         {Exchange, []Peer{alive(has(Exchange))}, long, now, Done, 0},
		"nothing is left to do":           {Done, []Peer{alive("")}, long, time.Time{}, Done, 0},
		"a later version's step":          {"later", []Peer{alive("")}, long, time.Time{}, "later", 0},
	} {
		r := rec(tc.step)
		r.Until = tc.until
		if step, look := r.next(tc.peers, tc.steady, now); step != tc.want || look != tc.look {
			t.Errorf("%s: %s, look in %v; want %s, %v", name, step, look, tc.want, tc.look)
		}
	}
	if !rec(Spread).lost([]Peer{alive(""), off}) || rec(Spread).lost([]Peer{off, {Name: "off too", Mark: has(Spread)}}) || rec(Exchange).lost([]Peer{alive("")}) {
		t.Error("whether the new CA is lost is not told right")
	}
}

// site is a cluster over one store.
type site struct {
	t     *testing.T
	store *raftstore.Memory
	peers []*member
}

type member struct {
	*Rotator
	stop context.CancelFunc // nil: it is off
}

func (s *site) add(id *identity.Identity) *member {
	m := &member{}
	m.Rotator = &Rotator{Identity: id, Store: s.store, Log: slog.New(slog.DiscardHandler),
		Peers: func() (all []Peer, err error) {
			for _, p := range s.peers {
				all = append(all, Peer{Name: p.Identity.Name(), Alive: p.stop != nil, Mark: p.Identity.AuthoritiesMark()})
			}
			return all, nil
		},
		Fetch: func(_ context.Context, take func([]byte) error) error {
			for _, p := range s.peers {
				if p != m && p.stop != nil && !p.Identity.Witness() {
					if keys, err := p.Identity.AuthorityKeys(); err == nil && take(keys) == nil {
						return nil
					}
				}
			}
			return errors.New("nobody has the key")
		},
	}
	s.peers = append(s.peers, m)
	return m
}

// start is the peer's program, which may lead.
func (m *member) start(s *site, leads bool) {
	ctx, cancel := context.WithCancel(s.t.Context())
	m.stop = cancel
	for _, run := range []func(context.Context, <-chan struct{}) error{m.Follow, m.Lead} {
		wake := make(chan struct{}, 1)
		go raftstore.Wake(ctx, s.store, RecordKey, wake)
		go func() {
			if err := run(ctx, wake); err != nil {
				s.t.Error(err)
			}
		}()
		if !leads {
			break
		}
	}
}

func (m *member) end() { m.stop(); m.stop = nil }

// restart reads the identity from disk, as after kill -9.
func (m *member) reload(t *testing.T) {
	t.Helper()
	id, err := identity.Load(m.Identity.Dir())
	if err != nil {
		t.Fatal(err)
	}
	m.Identity = id
}

// trusts tells whether the peer knows another one by its certificate.
func (m *member) trusts(other *member) bool {
	var chain []*x509.Certificate
	for _, der := range other.Identity.Certificate().Certificate {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return false
		}
		chain = append(chain, c)
	}
	_, _, err := m.Identity.VerifyPeer(&tls.ConnectionState{PeerCertificates: chain})
	return err == nil
}

func (s *site) join(first *member, name string, witness bool) *member {
	s.t.Helper()
	dir := s.t.TempDir()
	req, err := identity.NewRequest(dir)
	if err != nil {
		s.t.Fatal(err)
	}
	csr, err := req.CSR(name)
	if err != nil {
		s.t.Fatal(err)
	}
	pub, err := identity.ParseCSR(csr)
	if err != nil {
		s.t.Fatal(err)
	}
	cert, err := first.Identity.SignPeer(name, pub, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	b, err := first.Identity.Bundle(cert)
	if err != nil {
		s.t.Fatal(err)
	}
	if witness {
		b = b.ForWitness()
	}
	id, err := req.Adopt(b)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.add(id)
}

func TestRotation(t *testing.T) {
	id, err := identity.Create(t.TempDir(), identity.Options{Name: "a", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}})
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, store: raftstore.NewMemory()}
	a := s.add(id)
	b, off, witness := s.join(a, "b", false), s.join(a, "off", false), s.join(a, "w", true)
	first, user := a.Identity.Pool(), a.Identity.Fingerprint()

	synctest.Test(t, func(t *testing.T) {
		s.t = t
		var retired atomic.Bool
		a.Retire = func(context.Context) error { retired.Store(true); return nil }
		a.start(s, true)
		b.start(s, false)
		witness.start(s, false)

		if err := b.Rotate(t.Context(), time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		last := Step("")
		for range 120 { // whatever the moment, who lives knows each other
			synctest.Wait()
			for _, x := range []*member{a, b, witness} {
				for _, y := range []*member{a, b, witness} {
					if !x.trusts(y) {
						t.Fatalf("in step %s, %s refuses %s", last, x.Identity.Name(), y.Identity.Name())
					}
				}
			}
			if !off.trusts(a) {
				t.Fatalf("in step %s, the peer that is off would refuse a", last)
			}
			p, err := a.Progress()
			if err != nil {
				t.Fatal(err)
			}
			if p.Step != last { // killed and started again in each step
				last = p.Step
				b.end()
				b.reload(t)
				b.start(s, false)
			}
			time.Sleep(time.Second)
		}
		if p, _ := a.Progress(); p.Step != Exchange || len(p.Waits) > 0 || !slices.Equal(p.Off, []string{"off"}) {
			t.Errorf("while the old CA is kept: %+v", p)
		}
		early := retired.Load()
		time.Sleep(time.Hour)
		synctest.Wait()
		if early || !retired.Load() {
			t.Errorf("join tokens were revoked while the old CA was kept: %t, at the end: %t", early, retired.Load())
		}
		if p, _ := a.Progress(); p.Step != Done || len(p.Waits) > 0 || !slices.Equal(p.Off, []string{"off"}) {
			t.Errorf("at the end: %+v", p)
		}

		// What the old CA signed has ended; who only knows that CA still finds to a peer; keys are as before.
		if a.trusts(off) || a.trusts(witness) {
			t.Error("the old CA is still accepted")
		}
		if a.Identity.Fingerprint() != user || !off.trusts(a) {
			t.Error("a peer's key is another, or the peer that was off refuses it")
		}
		between := x509.NewCertPool()
		for _, der := range a.Identity.Certificate().Certificate[1:] {
			c, err := x509.ParseCertificate(der)
			if err != nil {
				t.Fatal(err)
			}
			between.AddCert(c)
		}
		if _, err := a.Identity.Certificate().Leaf.Verify(x509.VerifyOptions{Roots: first, Intermediates: between, DNSName: "kubernetes.default.svc", CurrentTime: time.Now()}); err != nil {
			t.Errorf("a program with the old ca.crt refuses the API: %v", err)
		}

		// The peer that was off gets the new CA, and a second rotation works.
		off.start(s, false)
		synctest.Wait()
		if !a.trusts(off) {
			t.Error("the peer that was off does not get a new certificate")
		}
		if err := off.Rotate(t.Context(), time.Time{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if p, _ := a.Progress(); p.Step != Done || len(p.Waits)+len(p.Off) > 0 || !b.trusts(off) || !off.trusts(b) {
			t.Errorf("after the second rotation: %+v", p)
		}
		if name, err := First(s.store); err != nil || name == "" {
			t.Errorf("the cluster has no name: %q, %v", name, err)
		}
		for _, m := range s.peers {
			m.end()
			m.reload(t)
		}
		synctest.Wait()
	})
}

func TestKeysAreOnlyForWhoLacksThem(t *testing.T) {
	id, err := identity.Create(t.TempDir(), identity.Options{Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	r := &Rotator{Identity: id, Store: raftstore.NewMemory(), Log: slog.New(slog.DiscardHandler),
		Peers: func() ([]Peer, error) {
			return []Peer{{Name: "a", Mark: id.AuthoritiesMark()}, {Name: "behind"}}, nil
		}}
	if _, err := r.KeysFor("behind"); !errors.Is(err, ErrNotBehind) {
		t.Errorf("without a rotation: %v", err)
	}
	if err := r.Rotate(t.Context(), time.Time{}); err != nil {
		t.Fatal(err)
	}
	for name, gets := range map[string]bool{"behind": true, "a": false, "unrecorded": false} {
		if keys, err := r.KeysFor(name); (len(keys) > 0) != gets {
			t.Errorf("%s: %d bytes, %v", name, len(keys), err)
		}
	}
}
