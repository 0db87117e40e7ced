package copies

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/engine"
)

// Room is how many bytes more of volumes a peer's disk has room for.
func (c *Copier) Room(ctx context.Context, peer string) (bytes int64, err error) {
	if peer == c.cfg.Peer {
		return c.cfg.Room()
	}
	err = c.remote.ask(ctx, peer, http.MethodGet, "room", nil, &bytes)
	return bytes, err
}

// Used is how many bytes each volume takes on a peer, by name; 0: its store would have to walk all files to say.
func (c *Copier) Used(ctx context.Context, peer string) (map[string]int64, error) {
	inventory, err := c.Inventory(ctx, peer, false)
	used := map[string]int64{}
	for name, data := range inventory.Data {
		used[name] = data.Bytes
	}
	return used, err
}

// Lags are the [lifecycle.Lags] of this peer, from memory.
func (c *Copier) Lags() map[string]map[string]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lifecycle.Lags(c.view())
}

// Heads is what a peer says it holds of volumes.
func (c *Copier) Heads(ctx context.Context, peer string, names []string) (report lifecycle.Report, err error) {
	if peer == c.cfg.Peer {
		report.Heads, err = c.heads(ctx, names)
		return report, err
	}
	err = c.remote.call(ctx, peer, "heads", names, &report.Heads)
	return report, err
}

func (c *Copier) heads(ctx context.Context, names []string) (map[string]lifecycle.Position, error) {
	if err := c.soon(ctx, func(*lifecycle.View) error { return c.state.broken }); err != nil {
		return nil, err
	}
	heads := map[string]lifecycle.Position{}
	return heads, c.holding(ctx, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, name := range names {
			heads[name] = c.state.local[name].Head
		}
		return nil
	}, names...)
}

// reportOf gets the answer to a [lifecycle.Ask]. It is about all volumes: another group may be planned with it.
func (c *Copier) reportOf(ctx context.Context, a lifecycle.Action) (lifecycle.Report, error) {
	c.mu.Lock()
	var names []string
	epochs := map[string]int{}
	for _, r := range c.state.records.sorted {
		if epochs[r.Name] = r.Epoch().Number; r.Primary() == c.cfg.Peer && !r.Local {
			names = append(names, r.Name)
		}
	}
	c.mu.Unlock()
	answer, err := c.Heads(ctx, a.Peer, names)
	if err != nil || !a.Compare {
		return answer, err
	}
	inv, err := c.Inventory(ctx, a.Peer, false)
	if err != nil {
		return answer, err
	}
	answer.Entries, answer.Epochs = map[string]lifecycle.Entry{}, epochs
	for name, d := range inv.Data {
		answer.Entries[name] = d.Entry
	}
	return answer, nil
}

// inquire carries out a [lifecycle.Ask].
func (c *Copier) inquire(ctx context.Context, a lifecycle.Action) {
	answer, err := c.reportOf(ctx, a)
	if answer.Failed = err != nil; err != nil {
		c.cfg.Log.Warn("a peer does not say what it has of volumes", "peer", a.Peer, "err", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.reports[a.Peer] = report{answer, c.now()}
}

// greet has the primaries of this peer's copies ask again what it holds. It has just been started, perhaps with another disk,
// and gossip may not have missed it. One that does not hear of it asks within minutes.
func (c *Copier) greet(ctx context.Context) {
	if c.replan(ctx) != nil {
		return
	}
	primaries := map[string]bool{}
	c.mu.Lock()
	for _, r := range c.state.records.sorted {
		if slices.Contains(r.Copies, c.cfg.Peer) {
			primaries[r.Primary()] = true
		}
	}
	c.mu.Unlock()
	for peer := range primaries {
		c.running.Go(func() {
			if err := c.remote.call(ctx, peer, "started", c.cfg.Peer, new(struct{})); err != nil {
				c.cfg.Log.Debug("a primary is not told that this peer has started", "peer", peer, "err", err)
			}
		})
	}
}

// greeted is the other end of greet.
func (c *Copier) greeted(_ context.Context, peer string) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.memory.Doubt(peer)
	c.Changed()
	return struct{}{}, nil
}

// Inventory is what a peer has of volumes, and how those are whose primary it is.
type Inventory struct {
	Data   map[string]Data             `json:"data"` // by name
	Health map[string]lifecycle.Health `json:"health"`
	// Lags are for how long copies may have lacked what was written, by volume and peer. Bounds are the most that a
	// failover may lose.
	Lags   map[string]map[string]time.Duration `json:"lags"`
	Bounds map[string]time.Duration            `json:"bounds"`
	// Broken is why its store cannot be opened.
	Broken string `json:"broken,omitempty"`
	// Full: its store has hardly any room left, whatever the sizes of the volumes allow.
	Full bool `json:"full,omitempty"`
	// Lost are the claims whose files have gone from this peer within the last day, sorted.
	Lost []string `json:"lost,omitempty"`
	// Sending are the snapshots that are on their way from this peer, by volume.
	Sending map[string][]Sending `json:"sending,omitempty"`
	// Shortfalls are those of the volumes that it refuses for lack of room, by volume.
	Shortfalls map[string]lifecycle.Shortfall `json:"shortfalls,omitempty"`
	// Damage is what scrubs have found within the last day, by volume. Unscrubbed is why the last one has failed.
	Damage     map[string]inventory.Damage `json:"damage,omitempty"`
	Unscrubbed string                      `json:"unscrubbed,omitempty"`
	// Pools are its disks.
	Pools []inventory.Pool `json:"pools,omitempty"`
}

// Data is what a peer has under a name.
type Data struct {
	lifecycle.Entry
	Files bool   `json:"files,omitempty"`
	Bytes int64  `json:"bytes,omitempty"` // that it takes; 0: that is not known
	Pool  string `json:"pool,omitempty"`  // that has it; "": the default one
	// Changes reports that a journal has writes that follow the head.
	Changes bool `json:"changes,omitempty"`
}

// full is the room below which a store is, in bytes.
const full = 64 << 20

// Inventory asks a peer. sizes: it also counts the bytes of kept data where that takes long.
func (c *Copier) Inventory(ctx context.Context, peer string, sizes bool) (inv Inventory, err error) {
	if peer == c.cfg.Peer {
		return c.inventory(ctx, sizes)
	}
	err = c.remote.call(ctx, peer, "inventory", sizes, &inv)
	return inv, err
}

func (c *Copier) inventory(ctx context.Context, sizes bool) (inv Inventory, err error) {
	err = c.soon(ctx, func(v *lifecycle.View) error {
		inv = Inventory{Data: map[string]Data{}, Health: map[string]lifecycle.Health{}, Lags: lifecycle.Lags(v), Bounds: map[string]time.Duration{}}
		for name, l := range v.Local {
			if since, counts := c.work.counted[name]; counts && l.Kept != nil {
				l.Kept = new(*l.Kept)
				l.Kept.Age += v.Now - since
			}
			inv.Data[name] = Data{Entry: l.Entry, Files: l.Files, Pool: l.Pool, Changes: l.Changes}
		}
		for _, r := range v.Records {
			if r.Primary() == v.Self && !r.Local {
				inv.Health[r.Name], inv.Bounds[r.Name] = c.health(v, r.Name), r.Bound(v.EveryOf(r.Name))
			}
		}
		for _, claim := range slices.Sorted(maps.Keys(c.state.lost)) {
			if v.Now-c.state.lost[claim] < 24*time.Hour {
				inv.Lost = append(inv.Lost, claim)
			}
		}
		if c.state.broken != nil {
			inv.Broken = c.state.broken.Error()
		}
		inv.Sending, inv.Shortfalls = c.sender.sendings(), shortfalls(v.Memory)
		return nil
	})
	inv.Damage, inv.Unscrubbed = c.scrubs.findings()
	if err == nil && c.cfg.Pools != nil {
		inv.Pools = c.describePools(inv.Data)
	}
	if err == nil && c.shelf.opened() != nil {
		room, unread := c.cfg.Room()
		inv.Full = unread == nil && room < full
	}
	for name, d := range inv.Data {
		e := c.shelf.engine(name)
		if d.About.Local {
			e = engine.Of(c.cfg.Local)
		}
		if e.Meter != nil && (!e.Walks && !d.About.Local && d.Files || sizes && d.Kept != nil) {
			var unread error
			if d.Bytes, unread = e.Meter.Used(name); unread != nil {
				c.cfg.Log.Warn("it is not known how full a volume is", "volume", name, "err", unread)
			}
			inv.Data[name] = d
		}
	}
	return inv, err
}

// health is that of a volume whose primary this is. Called with mu.
func (c *Copier) health(v *lifecycle.View, name string) lifecycle.Health {
	h := lifecycle.Health{Lost: lifecycle.Lost(v, name), Newer: lifecycle.Newer(v, name), Copies: map[string]string{}}
	h.Direct = lifecycle.WhyDirect(v, name)
	if err := cmp.Or(c.state.broken, c.shelf.away(name)); err != nil {
		h.Broken = err.Error()
	}
	if err := c.failing(name); err != nil {
		h.Failing = err.Error()
	}
	for peer, err := range c.journals.Failures(name) {
		h.Copies[peer] = err.Error()
	}
	for t, f := range c.work.failures {
		if t.kind == lifecycle.Sync && f.count >= persistent && slices.Contains(f.volumes, name) {
			h.Copies[t.peer] = f.err.Error()
		}
	}
	return h
}
