// Package witness is a peer that only votes: on a router or a NAS beside two machines, so that either of them can go on
// without the other. It takes part in gossip and in Raft and has the cluster's state on its disk, for a machine that
// has missed the newest writes when the other one dies. It has no API, no Node and no pods, and no key of the cluster to
// sign with.
//
// It is small in memory only where the packages of Kubernetes are not set up: in a program of its own, cmd/witness.
package witness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/gossipkey"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/rotation"
	"github.com/rundigitalplatform/rookery/cluster/voters"
	"github.com/rundigitalplatform/rookery/peer/tuning"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Config is how a witness is set up. It travels as JSON.
type Config struct {
	Version string     `json:"version"`
	DataDir string     `json:"dataDir"` // with the identity of a witness
	Address netip.Addr `json:"address"` // at which the others reach this machine
	// Chosen: the address stays whatever addresses the machine has.
	Chosen     bool       `json:"chosen,omitempty"`
	Port       uint16     `json:"port"`
	GossipPort uint16     `json:"gossipPort"`
	Seeds      []string   `json:"seeds,omitempty"` // as in cluster.MembersConfig
	LogLevel   slog.Level `json:"logLevel"`
	// Program is the path of rookery, which a signed bundle replaces, and Args start it again. Empty: none does.
	Program string   `json:"program,omitempty"`
	Args    []string `json:"args,omitempty"`
}

// memoryLimit is where the garbage collector begins to work harder; the program itself and the pages of its files come on top.
const memoryLimit = 14 << 20

// witness is a running one.
type witness struct {
	cfg      Config
	id       *identity.Identity
	log      *slog.Logger
	port     *cluster.Port
	members  *cluster.Members
	store    *raftstore.Replicated
	registry *cluster.Registry
	program  *selfupdate.Program
}

// Run is the life of a witness: it calls ready when it takes part in the cluster, and returns when ctx ends, or when something
// that it cannot do without fails.
func Run(ctx context.Context, cfg Config, log *slog.Logger, ready func()) error {
	tuning.Limit(memoryLimit)
	program := &selfupdate.Program{Path: cfg.Program, Version: cfg.Version, Args: cfg.Args}
	return program.Run(ctx, func(ctx context.Context) error { return run(ctx, cfg, program, log, ready) })
}

func run(ctx context.Context, cfg Config, program *selfupdate.Program, log *slog.Logger, ready func()) error {
	w, err := compose(cfg, log)
	if err != nil {
		return err
	}
	w.program = program
	if err := w.members.CheckClone(ctx); err != nil {
		return err
	}
	keepers := cluster.NewKeepers(w.port, w.members, log.With("component", "cluster"))
	parts, ctx := errgroup.WithContext(ctx)
	for name, run := range map[string]func(context.Context) error{
		"peer port": w.port.Run, "gossip": w.members.Run, "kept connections": keepers.Run, "store": w.store.Run, "memory": tuning.Tidy, "http": w.serve,
		"record": w.announce, "disk": func(ctx context.Context) error { return w.store.WatchDisk(ctx, w.members.SetFull) }, "authorities": w.followAuthorities,
		"gossip key": gossipkey.New(w.id, w.store, w.registry, w.members, log.With("component", "cluster")).Follow,
		"leadership": func(ctx context.Context) error {
			if err := w.store.RunWhileLeader(ctx, w.lead); !errors.Is(err, raftstore.ErrClosed) {
				return err
			}
			return nil // it ends at the same time
		},
	} {
		parts.Go(func() error {
			err := run(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if ctx.Err() == nil {
				return fmt.Errorf("%s ended by itself", name)
			}
			return nil
		})
	}
	parts.Go(func() error {
		select {
		case <-w.store.Started():
			ready()
		case <-ctx.Done():
		}
		return nil
	})
	return parts.Wait()
}

func compose(cfg Config, log *slog.Logger) (*witness, error) {
	id, err := identity.Load(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	w := &witness{cfg: cfg, id: id, log: log}
	w.port, err = cluster.Listen(cluster.PortConfig{
		Listen: fmt.Sprintf(":%d", cfg.Port), Identity: id, Log: log.With("component", "cluster"),
		Allowed:  func(name, fp string) bool { return w.registry.Allowed(name, fp) },
		Recorded: func(name, fp string) bool { return w.registry.Recorded(name, fp) },
		Resolve:  func(name string) []string { return w.members.Resolve(name) },
		Changed:  func() { w.members.Changed() },
	})
	if err != nil {
		return nil, err
	}
	w.store, err = raftstore.New(raftstore.Config{
		Name: id.Name(), Dir: filepath.Join(cfg.DataDir, "raft"), Transport: w.port, Logger: log.With("component", "raftstore"),
		Others: func() []string { return w.members.Others() },
		Alive:  w.alive, Witness: w.votesOnly, Full: func(name string) bool { m, _ := w.members.Member(name); return m.Ailing() },
		Subscribe: func() <-chan struct{} { wake, _ := w.members.Subscribe(); return wake },
		Permit:    func(from net.Conn, txn raftstore.Txn) error { return w.registry.Permit(from, txn) },
		Read:      []string{cluster.PeersPrefix, rotation.RecordKey, gossipkey.RecordKey}, HistoryEvents: 64,
	})
	if err != nil {
		return nil, err
	}
	w.registry = cluster.NewRegistry(w.store, id.Settings())
	advertise := cluster.Devices{Own: id.Settings().Networks()}.Advertiser(cfg.Address, id.JoinedAt())
	if cfg.Chosen {
		advertise = cluster.FixedAddress(cfg.Address)
	}
	w.members, err = cluster.NewMembers(cluster.MembersConfig{
		Name: id.Name(), Fingerprint: id.Fingerprint(), Key: id.GossipKey(), Dir: cfg.DataDir, Witness: true,
		Bind: netip.AddrPortFrom(netip.IPv4Unspecified(), cfg.GossipPort), Advertise: advertise, Port: cfg.Port, Version: cfg.Version,
		Seeds: cfg.Seeds, Links: w.port, Allowed: w.registry.Allowed, Recorded: w.registry.Peers,
		Applied: w.store.Progress,
		Log:     log.With("component", "cluster"),
	})
	return w, err
}

// alive takes nobody for dead that gossip has not met yet: a witness is in no hurry to lead.
func (w *witness) alive(name string) bool {
	m, ok := w.members.Member(name)
	return !ok || m.Self || m.State.Up() || m.State == cluster.StateUnknown
}

func (w *witness) votesOnly(name string) bool {
	m, _ := w.members.Member(name)
	return m.Witness || name == w.id.Name()
}

// announce keeps this peer's record as it is.
func (w *witness) announce(ctx context.Context) error {
	select {
	case <-w.store.Started():
	case <-ctx.Done():
		return nil
	}
	wake, cancel := w.members.Subscribe()
	defer cancel()
	return w.registry.Announce(ctx, func() cluster.Peer {
		addr := w.members.Address()
		if !addr.IsValid() {
			addr = w.cfg.Address
		}
		return cluster.Peer{Name: w.id.Name(), Address: addr, Port: w.cfg.Port, GossipPort: w.cfg.GossipPort, Witness: true,
			WireGuardKey: w.id.WireGuardKey().PublicKey().String(), Fingerprint: w.id.Fingerprint(), Version: w.cfg.Version, Forms: cluster.Forms, Authorities: w.id.AuthoritiesMark(),
			GossipKeys: w.id.GossipKeys().Serial}
	}, wake, w.log)
}

// followAuthorities has this peer accept the CAs that the cluster wants. It has no key of theirs.
func (w *witness) followAuthorities(ctx context.Context) error {
	select {
	case <-w.store.Started():
	case <-ctx.Done():
		return nil
	}
	r := rotation.Rotator{Identity: w.id, Store: w.store, Log: w.log.With("component", "cluster")}
	wake := make(chan struct{}, 1)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return raftstore.Wake(ctx, w.store, rotation.RecordKey, wake) })
	g.Go(func() error { return r.Follow(ctx, wake) })
	g.Go(func() error {
		for changed := w.id.AuthoritiesChanged(); ; {
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
			}
			changed = w.id.AuthoritiesChanged()
			w.members.Changed() // this peer's record says which it has
		}
	})
	return g.Wait()
}

// lead is a term of leadership, which is given to another peer as soon as one can take it. It is this peer's only
// if no other one had all that was acknowledged.
func (w *witness) lead(ctx context.Context) error {
	wake, cancel := w.members.Subscribe()
	defer cancel()
	return voters.New(voters.Config{
		Self: w.id.Name(), Raft: w.store.Raft(), Writable: w.store.Writable, Log: w.log.With("component", "cluster"), Forget: w.registry.Forget,
		Records: func() (all []voters.Record, err error) {
			records, err := w.registry.Peers()
			for _, r := range records {
				all = append(all, voters.Record{Name: r.Name, Leaving: r.Removing, Witness: r.Witness, Off: r.Power.Off()})
			}
			return all, err
		},
		Members: func() map[string]voters.Member {
			all := map[string]voters.Member{}
			for _, m := range w.members.Snapshot() {
				all[m.Name] = voters.Member{Alive: m.Self || m.State.Up(), Since: m.Since, Index: m.Index, Hidden: m.Hidden, Full: m.Ailing()}
			}
			return all
		},
	}).Run(ctx, nil, wake)
}
