// Package alerting connects package alert with a running peer: it passes the site's problems on without their
// secrets, lets the alerters of the peers reach each other, and turns the alerter's own troubles into problems.
package alerting

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/alert"
	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/admin/alert/plan"
	"github.com/rundigitalplatform/rookery/admin/redact"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/delivery"
)

// troublePatience lets a ConfigMap and its Secret be written one after the other. A receiver has had its minute before.
const troublePatience = 10 * time.Second

// rejoinTime is how long the other peers may stay out of reach after a cable is back: ARP and TCP try once a second.
const rejoinTime = 5 * time.Second

// Roster names peers. Package roster has one.
type Roster interface {
	Living() []string
	Known() []string
	Oldest() string
}

// Config is what [Alerts] need; all but Own, Console and Sources is required. Nothing of it is called before they run or are asked.
type Config struct {
	Self    string
	File    string           // remembers what was told
	Own     *notify.Settings // nil: only those of the cluster
	Roster  Roster
	Console func() string // the address of this peer's
	// Problems are those of the site; known is false until it was looked at.
	Problems func() (all []adminwire.Problem, known bool)
	// Sources are what the site follows, for the heartbeat.
	Sources func() ([]*delivery.Source, error)
	Leader  func() string // "": there is none
	Alive   func(peer string) bool
	Admin   func(peer string) (*adminapi.Client, error)
	Log     *slog.Logger
}

// Alerts is the alerter of this peer.
type Alerts struct {
	*alert.Alerter
	cfg      Config
	redactor func() *redact.Redactor
}

// New returns an alerter that does not run yet.
func New(cfg Config) *Alerts {
	a := &Alerts{cfg: cfg, redactor: sync.OnceValue(redact.New)}
	a.Alerter = alert.New(alert.Config{
		Self: cfg.Self, File: cfg.File, Own: cfg.Own, Log: cfg.Log, Peers: cfg.Roster.Living,
		Site:     cfg.Roster.Oldest, // names a site that the user has not named
		Problems: a.redacted, Sources: a.sources, QuorumElsewhere: a.quorumElsewhere, Console: cfg.Console,
		Leader: func() bool { leader := cfg.Leader(); return leader != "" && cfg.Alive(leader) },
		Remote: func(name string) (alert.Remote, error) {
			client, err := cfg.Admin(name)
			if err != nil {
				return nil, err
			}
			return client, nil
		},
	})
	return a
}

// redacted are the site's problems without secrets: pods write a part of what they say, and it leaves the site.
func (a *Alerts) redacted() (all []plan.Problem, known bool) {
	seen, known := a.cfg.Problems()
	for _, s := range seen {
		all = append(all, plan.Problem{
			ID: s.ID, Severity: s.Severity, What: a.redactor().Text(s.What), Do: s.Do, Since: s.Since,
			Story: a.redactor().Text(s.Story), Cause: s.Cause, Ends: s.Ends,
		})
	}
	return all, known
}

// quorumElsewhere implements alert.Config.
func (a *Alerts) quorumElsewhere(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, rejoinTime)
	defer cancel()
	var found atomic.Bool
	var asking sync.WaitGroup
	leads := func(p adminapi.PeerInfo) bool { return p.Role == adminapi.Leader && p.State == adminapi.Alive }
	for _, name := range a.cfg.Roster.Known() {
		client, err := a.cfg.Admin(name)
		if err != nil {
			continue // its address is not known
		}
		asking.Go(func() {
			led := func(ctx context.Context) (bool, error) {
				peers, err := client.Peers(ctx)
				return err == nil && slices.ContainsFunc(peers, leads), nil
			}
			if wait.PollUntilContextCancel(ctx, rejoinTime/10, true, led) == nil {
				found.Store(true)
				cancel()
			}
		})
	}
	asking.Wait()
	return found.Load()
}

// Problems are what is wrong with alerts on this peer, from memory.
func (a *Alerts) Problems() (all []adminwire.Problem) {
	for _, t := range a.Troubles() {
		all = append(all, adminwire.Problem{ID: t.ID, Severity: t.Severity, What: t.What, Do: t.Do, Patience: troublePatience})
	}
	return all
}
