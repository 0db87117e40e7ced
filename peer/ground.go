package peer

import (
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/gossipkey"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cluster/liveness"
	"github.com/rundigitalplatform/rookery/network/ingress/lanca"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/node/fence/lease"
	"github.com/rundigitalplatform/rookery/peer/addresses"
	"github.com/rundigitalplatform/rookery/peer/power/blackout"
	"github.com/rundigitalplatform/rookery/peer/power/switchoff"
	"github.com/rundigitalplatform/rookery/peer/remote"
	"github.com/rundigitalplatform/rookery/peer/roster"
	"github.com/rundigitalplatform/rookery/peer/siteaddress"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// ground has the base parts, through which all others reach the cluster. [New] makes it.
type ground struct {
	port     *cluster.Port
	lanCA    *lanca.Keeper // has the console's certificate on the port
	store    *raftstore.Replicated
	contacts *fence.Contacts
	keys     *keyring.Ring
	registry *cluster.Registry
	boot     string // for this peer's record

	members   *cluster.Members
	gossipKey *gossipkey.Rotator
	keepers   *cluster.Keepers
	live      *liveness.Tracker
	addresses *addresses.Book
	remote    *remote.Peers
	blackout  *blackout.Tracker
	roster    *roster.Roster
	site      *siteaddress.Keeper
}

// composeStore opens the peer port, the store and the keys of Secrets. The store reaches peers through the port, the
// port finds them through gossip, gossip knows them from the store's records: hence functions, which are called only
// once all are there.
func (p *Peer) composeStore() (err error) {
	p.contacts = fence.NewContacts(time.Now)
	p.lanCA = lanca.New(lanca.Config{
		Cluster: p.id, Peer: p.id.Name(), Inside: p.id.Settings().Networks(), Logger: p.log.With("component", "ingress"),
	})
	p.port, err = cluster.Listen(cluster.PortConfig{
		Listen: fmt.Sprintf(":%d", p.cfg.Ports.API), Identity: p.id, Log: p.log.With("component", "cluster"),
		Allowed:  func(name, fp string) bool { return p.registry.Allowed(name, fp) },
		Recorded: func(name, fp string) bool { return p.registry.Recorded(name, fp) },
		Resolve:  func(name string) []string { return p.members.Resolve(name) },
		Changed:  func() { p.members.Changed() },
		Console:  p.lanCA.Console,
		Alone:    p.rehearsal != nil,
		Sockets:  p.machine.Sockets,
	})
	if err != nil {
		return err
	}
	p.store, err = raftstore.New(raftstore.Config{
		Name: p.id.Name(), Dir: filepath.Join(p.cfg.DataDir, "raft"), Transport: p.port,
		Others:     func() []string { return p.members.Others() },
		Alive:      func(name string) bool { return p.live.Alive(name) },
		Subscribe:  func() <-chan struct{} { return p.live.Subscribe() },
		Witness:    func(name string) bool { m, _ := p.members.Member(name); return m.Witness },
		Full:       func(name string) bool { m, _ := p.members.Member(name); return m.Ailing() },
		Confirming: p.contacts.Note,
		Free:       freeOn(p.machine.System),
		Permit:     func(from net.Conn, txn raftstore.Txn) error { return p.registry.Permit(from, txn) },
		Logger:     p.log.With("component", "raftstore"),
	})
	if err != nil {
		return err
	}
	p.registry, p.boot = cluster.NewRegistry(p.store, p.id.Settings()), switchoff.Boot(p.machine.System)
	p.keys, err = openKeys(p.cfg.SecretsKeys, p.store, p.log)
	return err
}

// freeOn implements [raftstore.Config.Free].
func freeOn(machine System) func(dir string) uint64 {
	return func(dir string) uint64 {
		space, err := machine.Space(dir)
		if err != nil {
			return math.MaxUint64 // the write itself will tell
		}
		return uint64(space.Free)
	}
}

// openKeys opens the keys of Secrets, and logs what a person should know of them.
func openKeys(file keyring.File, store keyring.Store, log *slog.Logger) (*keyring.Ring, error) {
	keys, err := keyring.Open(file, store)
	if err != nil {
		return nil, err
	}
	if err := keys.Unreadable(); err != nil {
		log.Error("the keys of Secrets have to come from another peer", "err", err)
	}
	if file.Unprotected() {
		log.Warn("the keys of Secrets are not sealed to this machine's TPM",
			"cure", "set secrets-keys-seal to always, or to never")
	}
	return keys, nil
}

// composeGossip makes gossip, and what is read from it: who lives, where, and how peers are reached.
func (p *Peer) composeGossip() (err error) {
	cfg, id, settings, log := p.cfg, p.id, p.id.Settings(), p.log.With("component", "cluster")
	local := addresses.Local{
		Name: id.Name(), Address: cfg.Address, Settings: settings, Records: p.registry, Sockets: p.machine.Sockets,
	}
	advertise := local.Devices().Advertiser(cfg.Address, id.JoinedAt())
	if cfg.Advertised.IsValid() {
		advertise = cluster.FixedAddress(cfg.Advertised)
	}
	p.members, err = cluster.NewMembers(cluster.MembersConfig{
		Name: id.Name(), Fingerprint: id.Fingerprint(), Key: firstGossipKey(p), Dir: cfg.DataDir, Version: cfg.Version,
		Bind: netip.AddrPortFrom(netip.IPv4Unspecified(), cfg.Ports.Gossip), Advertise: advertise, Other: local.Other,
		Port: cfg.Ports.API, WireGuardKey: id.WireGuardKey().PublicKey().String(), WireGuardPort: cfg.Ports.WireGuard,
		Seeds: cfg.Seeds, Links: p.port, Allowed: p.registry.Allowed, Recorded: p.registry.Peers,
		Applied: p.store.Progress, Sockets: p.machine.Sockets, Log: log,
	})
	if err != nil {
		return err
	}
	p.gossipKey = gossipkey.New(id, p.store, p.registry, keyedGossip(p), log)
	p.keepers = cluster.NewKeepers(p.port, p.members, log)
	p.live = liveness.New(id.Name(), p.members)
	p.live.SetRestarts(liveness.Restarts{Time: fence.RestartTime, Failed: p.members.Changed, Planned: func(name string) bool {
		// Its kernel answers the probes of the pod network, so a machine that fails meanwhile is missed.
		return lease.Restarts{Store: p.store}.Planned(name) && (!p.serving.Load() || p.prober.Reaches(name))
	}})
	p.addresses = addresses.New(local, p.members, p.log)
	p.remote = &remote.Peers{Port: p.port, Records: p.registry, Resolve: p.members.Resolve}
	p.blackout = newBlackout(p)
	p.roster = roster.New(roster.Config{
		Self: id.Name(), Version: cfg.Version, Started: p.started, Settings: settings,
		Records: p.registry, Gossip: p.members, Raft: p.store, Port: p.port,
		Meeting: p.keepers.Meeting, Alive: p.live.Alive, Restarting: p.live.Restarting, Addresses: p.addresses.Of, Log: p.log,
		Awaited: p.blackout.Awaited,
	})
	p.site = newSiteAddress(p)
	return nil
}

// record is this peer's as it should be.
func (p *Peer) record() cluster.Peer {
	at := p.addresses.Self()
	return cluster.Peer{
		Name: at.Name, Address: at.Address, OtherAddress: at.OtherAddress,
		Port: p.cfg.Ports.API, GossipPort: p.cfg.Ports.Gossip, Version: p.cfg.Version, Forms: cluster.Forms,
		WireGuardKey: p.id.WireGuardKey().PublicKey().String(), Fingerprint: p.id.Fingerprint(),
		Authorities: p.id.AuthoritiesMark(), GossipKeys: p.id.GossipKeys().Serial, Boot: p.boot,
	}
}
