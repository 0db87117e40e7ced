package sitesettings

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apiserver/pkg/storage/value/encrypt/secretbox"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// machine is a daemon that takes 5 s to restart.
type machine struct {
	name   string
	own    siteconfig.Values
	silent bool // it does not answer for its settings
	deaf   bool // its starts do not read the copy
	stays  bool // it does not come back
	broken error

	keeper   *Keeper
	running  siteconfig.Values
	restarts int
	down     bool
}

type site struct {
	t     *testing.T
	store siteconfig.Store

	mu       sync.Mutex
	machines []*machine
	mostDown int
}

func runSite(t *testing.T, machines []*machine, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		keys := secretbox.NewSecretboxTransformer([32]byte{1})
		s := &site{t: t, store: siteconfig.Store{Store: raftstore.NewMemory(), Keys: keys}, machines: machines}
		ctx, cancel := context.WithCancel(t.Context())
		var daemons sync.WaitGroup
		defer daemons.Wait()
		defer cancel()
		for _, m := range machines {
			if dir := t.TempDir(); !m.silent {
				daemons.Go(func() { s.run(ctx, m, dir) })
			}
		}
		synctest.Wait()
		test(s)
	})
}

func (s *site) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *site) run(ctx context.Context, m *machine, dir string) {
	plan := func(site siteconfig.Values) (use siteconfig.Use, err error) {
		s.locked(func() { err = m.broken })
		return siteconfig.Use{Effective: site.With(m.own), Own: func() siteconfig.Values { return m.own }}, err
	}
	for {
		kept, err := siteconfig.ReadCopy(dir)
		site, unopened := kept.Site.Open(s.store.Decrypt)
		if m.deaf {
			site.Values = nil
		}
		use, broken := plan(site.Values)
		life, restart := context.WithCancel(ctx)
		k := New(Config{
			Self: m.name, Version: "2", DataDir: dir, Store: s.store, Peers: s.peers, Records: s.records, Do: s.do,
			Serving: func() bool { return true },
			Leader:  func() string { return "h1" }, Log: slog.New(slog.DiscardHandler),
			Admit: func(context.Context, siteconfig.Values, siteconfig.Values) error { return nil },
			Daemon: siteconfig.Daemon{
				Definitions: []siteconfig.Definition{{Key: "zone"}, {Key: "token"}, {Key: "port", Default: "80"}},
				Serial:      kept.Site.Serial, Started: use, Plan: plan, Restart: restart,
				Parse: func(key, text string) (siteconfig.Value, error) {
					return siteconfig.Value{Text: text, Secret: key == "token"}, nil
				},
				Check: func(_ context.Context, _, next siteconfig.Values) ([]string, error) {
					if next["zone"].Text == m.name {
						return nil, errors.New("that is my name")
					}
					return nil, nil
				},
			},
		})
		s.locked(func() { m.keeper, m.running, m.down = k, use.Effective, false })
		if err := errors.Join(err, unopened, broken, k.Run(life)); err != nil {
			s.t.Error(err)
		}
		if restart(); ctx.Err() != nil {
			return
		}
		s.locked(func() {
			m.restarts, m.down = m.restarts+1, true
			s.mostDown = max(s.mostDown, len(slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return !m.down })))
		})
		if m.stays || !backoff.Sleep(ctx, 5*time.Second) {
			return
		}
	}
}

func (s *site) peers() (all []adminapi.PeerInfo) {
	s.locked(func() {
		for _, m := range s.machines {
			all = append(all, adminapi.PeerInfo{Name: m.name, Version: "2", State: map[bool]string{false: adminapi.Alive}[m.down]})
		}
	})
	return all
}

func (s *site) records() (all []cluster.Peer, _ error) {
	for _, p := range s.peers() {
		all = append(all, cluster.Peer{Name: p.Name})
	}
	return all, nil
}

func (s *site) do(peer string, r *http.Request) (*http.Response, error) {
	mux, answer := http.NewServeMux(), httptest.NewRecorder()
	s.locked(func() {
		for _, m := range s.machines {
			if m.name == peer && !m.silent {
				m.keeper.Register(mux)
			}
		}
	})
	mux.ServeHTTP(answer, r)
	return answer.Result(), nil
}

func (s *site) set(key, text string) (answer adminwire.Settings, err error) {
	change := adminwire.SettingsChange{Set: map[string]string{key: text}}
	err = peerhttp.Named("h1", s.do).Call(s.t.Context(), http.MethodPost, "/rookery/v1/settings", change, &answer)
	return answer, err
}

// apply sets a value, and lets the peers do all that they will.
func (s *site) apply(key, text string) adminwire.Settings {
	s.t.Helper()
	answer, err := s.set(key, text)
	if err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(20 * time.Minute)
	synctest.Wait()
	return answer
}

func (s *site) problems() (text string) {
	for _, p := range s.machines[0].keeper.Problems() {
		text += p.ID + ": " + p.What + "\n"
	}
	return text
}

func TestPeersRestartInTurnAndOnlyOnce(t *testing.T) {
	own := siteconfig.Values{"zone": {Text: "own", Source: "file"}}
	all := []*machine{{name: "h1"}, {name: "h2"}, {name: "h3", own: own}, {name: "h4", deaf: true}}
	runSite(t, all, func(s *site) {
		answer := s.apply("zone", "home")
		if len(answer.Warnings) != 1 || !strings.HasPrefix(answer.Warnings[0], "on h3, zone stays own") {
			t.Errorf("warnings: %q", answer.Warnings)
		}
		for i, want := range []struct {
			zone     string
			restarts int
		}{{"home", 1}, {"home", 1}, {"own", 0}, {"", 1}} {
			if m := all[i]; m.running["zone"].Text != want.zone || m.restarts != want.restarts {
				t.Errorf("%s has %v after %d restarts", m.name, m.running, m.restarts)
			}
		}
		if got := s.problems(); s.mostDown != 1 || !strings.Contains(got, "zone (the site: home; h3: own)") {
			t.Errorf("%d were down at once; problems: %s", s.mostDown, got)
		}
		before := s.store.Revision()
		if time.Sleep(time.Hour); s.store.Revision() != before {
			t.Error("an idle site writes")
		}
		if answer = s.apply("token", "hunter2"); answer.Settings[1].Value != "(a secret)" || all[1].running["token"].Text != "hunter2" {
			t.Errorf("a secret is shown as %q, and h2 has %#v", answer.Settings[1].Value, all[1].running)
		}
	})
}

func TestAPeerThatStaysDownHoldsNobodyUp(t *testing.T) {
	all := []*machine{{name: "h1", stays: true}, {name: "h2", stays: true}}
	runSite(t, all, func(s *site) {
		if s.apply("zone", "home"); all[0].restarts+all[1].restarts != 2 {
			t.Errorf("restarts: %d and %d", all[0].restarts, all[1].restarts)
		}
	})
}

func TestRefusalsStoreNothing(t *testing.T) {
	for want, other := range map[string]*machine{
		"on h2, that is my name": {name: "h2"}, "on h3, the daemon could not be asked": {name: "h3", silent: true},
	} {
		runSite(t, []*machine{{name: "h1"}, other}, func(s *site) {
			before := s.store.Revision()
			if _, err := s.set("zone", "h2"); err == nil || !strings.Contains(err.Error(), want) || s.store.Revision() != before {
				t.Errorf("%v; want %s", err, want)
			}
		})
	}
}

func TestAPeerWithABrokenFileDoesNotRestart(t *testing.T) {
	all := []*machine{{name: "h1"}, {name: "h2"}}
	runSite(t, all, func(s *site) {
		s.locked(func() { all[1].broken = errors.New("a typo") })
		next := siteconfig.Record{Serial: 1, Values: siteconfig.Values{"zone": {Text: "home"}}} // as while it was away
		if err := s.store.Write(s.t.Context(), siteconfig.Site, siteconfig.Sealed{}, next); err != nil {
			s.t.Fatal(err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := s.problems(); all[1].restarts != 0 || !strings.Contains(got, "peer/h2/settings") || !strings.Contains(got, "a typo") {
			t.Errorf("%d restarts; problems: %s", all[1].restarts, got)
		}
		s.locked(func() { all[1].broken = nil })
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := s.problems(); all[1].restarts != 1 || got != "" {
			t.Errorf("once it is corrected: %d restarts; problems: %s", all[1].restarts, got)
		}
	})
}

func TestDifferencesAndRemovedPeers(t *testing.T) {
	all := []*machine{
		{name: "h1", own: siteconfig.Values{"port": {Text: "80"}}},
		{name: "h2", own: siteconfig.Values{"zone": {Text: "home"}, "token": {Text: "hunter2", Secret: true}}},
	}
	runSite(t, all, func(s *site) {
		const want = "differ: zone (h1: none; h2: home), token (h1: none; h2: (a secret))\n"
		if got := s.problems(); !strings.HasSuffix(got, want) {
			t.Errorf("problems: %s", got)
		}
		secret := siteconfig.Record{Values: all[1].own}
		if err := s.store.Write(s.t.Context(), siteconfig.OfPeer("gone"), siteconfig.Sealed{}, secret); err != nil {
			s.t.Fatal(err)
		}
		synctest.Wait()
		secrets, err := s.store.List(siteconfig.SecretsPrefix, "", 0, 0)
		if names, _ := s.store.Peers(); err != nil || len(names) != 2 || len(secrets.KVs) != 1 {
			t.Errorf("there are records of %v, and %d secrets; %v", names, len(secrets.KVs), err)
		}
	})
}
