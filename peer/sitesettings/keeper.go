// Package sitesettings applies the site's settings on a peer. It keeps the copy that the daemon starts from, restarts the
// daemon in its turn, records the peer's own values for backups, and serves the routes that show and change them.
// Package cluster/siteconfig has what is stored. See docs/design/settings.md.
package sitesettings

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// settleTime lets the answer to a change reach its sender before this daemon stops.
	settleTime = time.Second
	// rereadTime is how soon the record has a file that was edited, such as one with a new token.
	rereadTime = 5 * time.Minute
	// servingTime bounds the wait for [Config.Serving].
	servingTime = 20 * time.Second
)

// Config is what a [Keeper] needs; all of it is required.
type Config struct {
	Self, Version, DataDir string
	Daemon                 siteconfig.Daemon
	Store                  siteconfig.Store
	Peers                  func() []adminapi.PeerInfo
	Records                func() ([]cluster.Peer, error)
	Leader                 func() string
	// Serving tells whether this peer could take the site's address, if that has one. Its turn lasts until then.
	Serving func() bool
	// Do sends a request to another peer.
	Do func(peer string, r *http.Request) (*http.Response, error)
	// Admit refuses a change for what only a running peer can find. It is asked on the peer that got the request.
	Admit func(ctx context.Context, was, next siteconfig.Values) error
	Log   *slog.Logger
}

// Keeper is the settings on one peer. Its methods may be called concurrently.
type Keeper struct {
	cfg Config

	// These belong to Run.
	kept    siteconfig.Copy
	use     siteconfig.Use // of this daemon
	serial  int64          // that use is for
	planned bool           // use has been compared with the cluster's settings
	turn    turn

	mu  sync.Mutex
	err error // of the last step
}

// New returns a keeper that does not run yet.
func New(cfg Config) *Keeper {
	return &Keeper{cfg: cfg, use: cfg.Daemon.Started, serial: cfg.Daemon.Serial, turn: turn{self: cfg.Self, store: cfg.Store}}
}

// Run follows the site's settings until ctx ends. Call it when the daemon is ready: that ends their trial.
func (k *Keeper) Run(ctx context.Context) error {
	kept, err := siteconfig.ReadCopy(k.cfg.DataDir)
	k.kept = kept.Ready()
	if err = errors.Join(err, k.kept.Write(k.cfg.DataDir)); err != nil {
		k.cfg.Log.Warn("the copy of the site's settings has to be written again", "err", err)
	}
	for began := time.Now(); !k.cfg.Serving() && time.Since(began) < servingTime; {
		if !backoff.Sleep(ctx, time.Second/10) {
			return nil
		}
	}
	prefixes := []string{siteconfig.Prefix, siteconfig.SecretsPrefix, cluster.PeersPrefix}
	return raftstore.OnChange(ctx, k.cfg.Store, prefixes, func(ctx context.Context, changed <-chan struct{}) error {
		for retry := time.Duration(0); ; {
			waits, err := k.step(ctx)
			k.mu.Lock()
			k.err = err
			k.mu.Unlock()
			delay := rereadTime
			switch {
			case err != nil:
				k.cfg.Log.Debug("the site's settings are not applied", "err", err) // it is a problem if it lasts
				retry = backoff.Next(retry, time.Second/2, 15*time.Second)
				delay = retry
			case waits:
				delay = time.Second
			default:
				retry = 0
			}
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
			case <-time.After(delay):
			}
		}
	})
}

// step does what is due. waits: the daemon has to restart, and may not yet.
func (k *Keeper) step(ctx context.Context) (waits bool, err error) {
	// After a boot, this peer's state may be older than its copy of the settings.
	if err := k.cfg.Store.Sync(ctx); err != nil {
		return false, err
	}
	if err := k.turn.end(ctx); err != nil {
		return false, err
	}
	sealed, err := k.cfg.Store.Read(siteconfig.Site)
	if err != nil {
		return false, err
	}
	restart, err := k.plan(sealed)
	if errors.As(err, new(unstartable)) {
		return false, errors.Join(err, k.report(ctx, err.Error()))
	}
	if err == nil {
		err = k.kept.Write(k.cfg.DataDir)
	}
	switch {
	case err != nil:
		return false, err
	case restart:
		return true, errors.Join(k.report(ctx, ""), k.restart(ctx))
	}
	return false, errors.Join(k.report(ctx, ""), k.forgetRemoved(ctx))
}

// unstartable is why the peer's own configuration keeps the daemon from restarting.
type unstartable struct{ error }

// plan brings the copy in memory up to date, and tells whether the daemon has to restart for it.
func (k *Keeper) plan(sealed siteconfig.Sealed) (restart bool, _ error) {
	if k.serial == sealed.Serial && (k.planned || k.kept.Restarted == sealed.Serial) {
		k.kept = k.kept.With(sealed) // its secrets may have another key
		return false, nil
	}
	site, err := sealed.Open(k.cfg.Store.Decrypt)
	if err != nil {
		return false, err
	}
	next, err := k.cfg.Daemon.Plan(site.Values)
	if err != nil { // the copy stays one with which the daemon starts
		return false, unstartable{err}
	}
	k.kept = k.kept.With(sealed)
	if next.Effective.Equal(k.use.Effective) {
		k.kept.Before, k.use = nil, next
	} else if k.kept.Restarted != sealed.Serial {
		return true, nil
	}
	k.serial, k.planned = sealed.Serial, true
	return false, nil
}

// restart returns at once if it is another peer's turn, and else when the daemon stops.
func (k *Keeper) restart(ctx context.Context) error {
	if slices.ContainsFunc(k.cfg.Peers(), func(p adminapi.PeerInfo) bool { return p.Restarting }) {
		return nil
	}
	if mine, err := k.turn.take(ctx); !mine || !backoff.Sleep(ctx, settleTime) {
		return err
	}
	next := k.kept
	next.Restarted = next.Site.Serial
	if err := next.Write(k.cfg.DataDir); err != nil {
		return err
	}
	k.cfg.Log.Info("restarting for the site's settings; pods run on", "serial", next.Restarted)
	k.cfg.Daemon.Restart()
	<-ctx.Done()
	return nil
}

// report writes this peer's record if it has changed.
func (k *Keeper) report(ctx context.Context, blocked string) error {
	name := siteconfig.OfPeer(k.cfg.Self)
	want := siteconfig.Record{
		Serial: k.serial, Values: k.use.Own(), Version: k.cfg.Version, Unused: k.use.Unused, Blocked: blocked,
	}
	sealed, undecoded := k.cfg.Store.Read(name)
	has, unopened := sealed.Open(k.cfg.Store.Decrypt)
	same := func(a, b siteconfig.Value) bool { return a.Equal(b) && a.Source == b.Source }
	if undecoded == nil && unopened == nil && has.Serial == want.Serial && has.Version == want.Version &&
		has.Blocked == want.Blocked && maps.Equal(has.Unused, want.Unused) && maps.EqualFunc(has.Values, want.Values, same) {
		return nil
	}
	return k.cfg.Store.Write(ctx, name, sealed, want)
}

// forgetRemoved deletes the records of those that are no peers any more, with their secrets.
func (k *Keeper) forgetRemoved(ctx context.Context) error {
	names, err := k.cfg.Store.Peers() // first: a machine is a peer before it has a record
	peers, unread := k.cfg.Records()
	if err = errors.Join(err, unread); err != nil {
		return err
	}
	for _, name := range names {
		if slices.ContainsFunc(peers, func(p cluster.Peer) bool { return p.Name == name }) {
			continue
		}
		was, err := k.cfg.Store.Read(siteconfig.OfPeer(name))
		if err == nil {
			err = k.cfg.Store.Delete(ctx, siteconfig.OfPeer(name), was)
		}
		if err != nil && !errors.Is(err, siteconfig.ErrChanged) { // another peer was quicker
			return err
		}
	}
	return nil
}
