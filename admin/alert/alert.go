// Package alert tells the user when a problem of the site begins and ends, once for the site and also without a
// quorum. Every peer runs an [Alerter]; admin/alert/plan decides, admin/alert/notify sends. What a problem is, where the settings
// are kept and how peers are reached is left to package peer.
package alert

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/admin/alert/plan"
)

// exchangeTimeout is how long a peer has to answer a note, which it writes to its disk first.
const exchangeTimeout = 5 * time.Second

// Config is what an [Alerter] needs. Its functions must not block.
type Config struct {
	Self string
	File string           // where the ledger is kept
	Own  *notify.Settings // from this peer's configuration; may be nil
	// Site names the site if the settings do not.
	Site func() string
	// Console is the address of this peer's console, for settings that name none. It may be nil.
	Console func() string
	// Problems are those of the whole site; known is false while this peer cannot say.
	Problems func() (all []plan.Problem, known bool)
	// Sources are what the site follows, for the heartbeat. It may be nil.
	Sources func() []notify.Source
	// Leader tells whether a living leader is known.
	Leader func() bool
	// QuorumElsewhere asks all other peers, also those that seem dead, whether they have a quorum. It takes some seconds.
	QuorumElsewhere func(context.Context) bool
	// Peers are the others that are alive, without witnesses.
	Peers  func() []string
	Remote func(peer string) (Remote, error)
	Log    *slog.Logger
}

// Remote is the [Alerter] of another peer.
type Remote interface {
	ExchangeAlerts(context.Context, plan.Note) (plan.Note, error)
	RelayAlert(context.Context, Relay) (*notify.Failure, error)
}

// Alerter is one peer's part in alerts. Its methods may be called concurrently, and before Run.
type Alerter struct {
	cfg     Config
	changed chan struct{}
	file    *ledgerFile

	mu       sync.Mutex
	machine  *plan.Machine
	settings settings
	routes   map[string]route // by receiver
	unsaved  error            // why the ledger is not on the disk
}

// New reads the ledger. One that is damaged is left to be replaced: the other peers have copies.
func New(cfg Config) *Alerter {
	file, ledger, err := openLedger(cfg.File)
	if err != nil {
		cfg.Log.Warn("the record of sent alerts is not readable; some may be sent again", "err", err)
	}
	return &Alerter{
		cfg: cfg, changed: make(chan struct{}, 1), file: file, routes: map[string]route{},
		machine: plan.New(cfg.Self, file.writer, rand.Text(), ledger),
	}
}

// Changed says that a function of [Config] may answer otherwise than before. It does not block.
func (a *Alerter) Changed() {
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// Run sends alerts until ctx ends. At rest it wakes only for the heartbeat.
func (a *Alerter) Run(ctx context.Context) error {
	var work sync.WaitGroup
	for {
		var wake <-chan time.Time
		if after := a.step(ctx, &work); after > 0 {
			wake = time.After(after)
		}
		select {
		case <-a.changed:
		case <-wake:
		case <-ctx.Done():
			work.Wait()
			a.save() // what was delivered last
			return nil
		}
	}
}

// step starts what is to be done now, and returns the time until the next step; 0: none is due.
func (a *Alerter) step(ctx context.Context, work *sync.WaitGroup) time.Duration {
	view := plan.View{Now: time.Now(), Leader: a.cfg.Leader(), Peers: a.cfg.Peers()}
	view.Problems, view.Known = a.problems()
	a.mu.Lock()
	view.Rules = a.settings.rules()
	actions := a.machine.Step(view)
	var note plan.Note
	if len(actions.Exchange) > 0 {
		note = a.machine.Note()
	}
	unsaved := a.unsaved != nil
	a.mu.Unlock()

	if (actions.Save || unsaved) && !a.save() && (actions.Wake == 0 || actions.Wake > time.Minute) {
		actions.Wake = time.Minute
	}
	for _, peer := range actions.Exchange {
		work.Go(func() { a.exchange(ctx, peer, note) })
	}
	for _, d := range actions.Deliver {
		work.Go(func() { a.deliver(ctx, d) })
	}
	return actions.Wake
}

// problems are those of Config, with texts of a bounded size.
func (a *Alerter) problems() (all []plan.Problem, known bool) {
	given, known := a.cfg.Problems()
	for _, p := range given {
		p.What, p.Do = notify.Line(p.What, 1000), notify.Line(p.Do, 1000)
		all = append(all, p)
	}
	return all, known
}

// save writes the ledger if it has changed, and tells whether it is on the disk. Alerts go on if it is not: a full
// disk is a thing to tell.
func (a *Alerter) save() bool {
	err := a.file.save(func() plan.Ledger {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.machine.Ledger()
	})
	a.mu.Lock()
	news := err != nil && a.unsaved == nil
	a.unsaved = err
	a.mu.Unlock()
	if news {
		a.cfg.Log.Error("the record of sent alerts cannot be written", "err", err)
	}
	return err == nil
}

func (a *Alerter) exchange(ctx context.Context, peer string, note plan.Note) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	remote, err := a.cfg.Remote(peer)
	if err == nil {
		note, err = remote.ExchangeAlerts(ctx, note)
	}
	answer := &note
	if err != nil {
		a.cfg.Log.Debug("peer takes no part in alerts", "peer", peer, "err", err)
		answer = nil
	}
	a.mu.Lock()
	a.machine.Exchanged(time.Now(), peer, answer)
	a.mu.Unlock()
	a.Changed()
}

// Exchange takes the note of another peer, and returns this one's when the merged ledger is on the disk.
func (a *Alerter) Exchange(note plan.Note) plan.Note {
	a.mu.Lock()
	a.machine.Hear(time.Now(), note)
	answer := a.machine.Note()
	a.mu.Unlock()
	a.save()
	a.Changed()
	return answer
}
