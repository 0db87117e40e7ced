package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/test/sim/internal/lan"
	"github.com/rundigitalplatform/rookery/test/sim/internal/machine"
)

const (
	// stopTimeout is how long a daemon may take to stop, once its pods have stopped or if they run on.
	stopTimeout = 20 * time.Second
	// unwinding is how long the goroutines of a killed daemon may take to end.
	unwinding = time.Minute
	// The versions that the peers tell each other.
	version, kubernetesVersion = "sim", "v1.37.0+rookery"
)

// Peer is a machine with its daemon. A fault strikes the receiver, and a verb is typed at its shell.
type Peer struct {
	Name string
	// Version is what its next daemon announces; "": that of a build without a number.
	Version string

	site    *Site
	port    *lan.Port
	machine *machine.Machine
	daemon  *daemon // nil: none runs
	off     bool

	folderLeft atomic.Bool // the user has ended the programs in its live folders
}

// daemon is one run of `rookery up`.
type daemon struct {
	process   *machine.Process
	terminate context.CancelFunc
	ended     chan struct{}
	client    *Client

	ready, stopping, endsPods, machineStops, killed, refused atomic.Bool
}

// AddPeer founds the cluster on a new machine, or has that join it. It returns when the peer serves.
func (s *Site) AddPeer() *Peer {
	p := &Peer{Name: fmt.Sprint("h", len(s.Peers)+1), site: s, port: s.lan.Add()}
	var err error
	p.machine, err = machine.New(machine.Config{
		Name: p.Name, Dir: filepath.Join(s.dir, p.Name), Synced: syncedIn(s.dir), Port: p.port,
		Programs: s.records.programs(), Log: s.log.With("on", p.Name),
	})
	s.Must(err)
	go func() { s.Must(p.machine.WriteBack()) }()
	if len(s.Peers) == 0 {
		s.Must(p.found())
	} else {
		s.Must(p.join(s.Serving()[0]))
	}
	p.start(len(s.Peers) == 0)
	s.Peers = append(s.Peers, p)
	p.AwaitServing()
	return p
}

func (p *Peer) found() error {
	_, err := identity.Create(p.machine.DataDir(), identity.Options{
		Name: p.Name, Addresses: []netip.Addr{p.port.Addr()}, Settings: identity.DefaultSettings(),
	})
	return err
}

func (p *Peer) join(member *Peer) error {
	token, err := ask(member, func(ctx context.Context, c *Client) (adminapi.TokenInfo, error) {
		return c.Admin.CreateToken(ctx, time.Hour)
	})
	if err != nil {
		return err
	}
	_, err = cluster.Join(context.Background(), member.port.Addr().String(), token.Token, cluster.JoinOptions{
		Dir: p.machine.DataDir(), Name: p.Name, Address: p.port.Addr(), Version: version, Sockets: p.port.Process(),
		Keys: func(encoded []byte) error {
			keys, err := keyring.Decode(encoded)
			if err != nil {
				return err
			}
			return p.keysFile().Write(keys)
		},
	})
	return err
}

func (p *Peer) keysFile() keyring.File {
	return keyring.File{Path: filepath.Join(p.machine.DataDir(), "secrets-keys.yaml"), Sealing: keyring.SealNever}
}

// start starts a daemon with users' defaults.
func (p *Peer) start(founds bool) {
	s, d := p.site, &daemon{process: p.machine.Start(), ended: make(chan struct{})}
	id, err := identity.Load(p.machine.DataDir())
	s.Must(err)
	s.Must(id.EnsureKubeconfig(identity.DefaultServer))
	d.client, err = newClient(id.KubeconfigPath(), p.port.Process())
	s.Must(err)

	cfg := peer.Defaults()
	cfg.Version, cfg.KubernetesVersion, cfg.Log = cmp.Or(p.Version, version), kubernetesVersion, s.log.With("on", p.Name)
	cfg.Identity, cfg.DataDir, cfg.SecretsKeys, cfg.Address = id, p.machine.DataDir(), p.keysFile(), p.port.Addr()
	cfg.Machine, cfg.MachineStops = &d.process.Machine, d.machineStops.Load
	cfg.EndPods = func() (time.Duration, bool) { return stopTimeout / 2, d.endsPods.Load() }
	cfg.Diagnosis = func(context.Context) adminapi.Diagnosis { return adminapi.Diagnosis{} }
	made, err := peer.New(cfg)
	s.Must(err)
	if founds {
		s.Must(made.Bootstrap())
	}

	var ctx context.Context
	ctx, d.terminate = context.WithCancel(context.Background())
	p.daemon = d
	go func() {
		defer close(d.ended)
		err := made.Run(ctx, func(time.Duration) { d.ready.Store(true) })
		if errors.Is(err, cluster.ErrOlder) {
			d.refused.Store(true)
		} else if !d.killed.Load() && (err != nil || !d.stopping.Load()) {
			s.Fatalf("the daemon of %s has ended by itself, or with an error: %v", p.Name, err)
		}
	}()
}

// AwaitServing returns when the daemon has said that it is ready.
func (p *Peer) AwaitServing() {
	p.site.Await(time.Minute, p.Name+" to serve", func() error {
		if !p.Serves() {
			return fmt.Errorf("its daemon is not ready")
		}
		return nil
	})
}

// Serves tells whether a daemon runs and has said that it is ready.
func (p *Peer) Serves() bool { return p.daemon != nil && p.daemon.ready.Load() && !p.has(stalled) }

// Serving are the peers that serve.
func (s *Site) Serving() (all []*Peer) {
	for _, p := range s.Peers {
		if p.Serves() {
			all = append(all, p)
		}
	}
	return all
}

// terminate stops the daemon as systemd does.
func (p *Peer) terminate() {
	if d := p.daemon; d != nil {
		p.unstall()
		d.stopping.Store(true)
		d.terminate()
		select {
		case <-d.ended:
		case <-time.After(stopTimeout):
			p.site.Fatalf("the daemon of %s does not stop within %s:\n%s", p.Name, stopTimeout, daemonStacks())
		}
		p.site.kill([]*Peer{p}, false)
	}
}

// kill ends the daemons of some peers at one moment, and with power their machines too. It takes a moment longer, until
// their goroutines have ended and what these still wrote is undone.
func (s *Site) kill(peers []*Peer, power bool) {
	synctest.Wait()
	images := map[*Peer]machine.Image{}
	for _, p := range peers {
		image, err := p.machine.Capture()
		s.Must(err)
		if images[p] = image; power {
			image.LoseUnsynced()
		}
	}
	for _, p := range peers {
		if p.daemon != nil {
			p.daemon.killed.Store(true)
		}
		if power {
			p.off = true
			p.machine.PowerOff()
		}
		if p.daemon != nil {
			s.faults.end(p.Name, stalled)
			p.daemon.process.End() // its peer port fails, which takes all other parts down
		}
	}
	for _, p := range peers {
		if p.daemon != nil {
			select {
			case <-p.daemon.ended:
			case <-time.After(unwinding):
				s.Fatalf("the daemon of %s does not end although its peer port has failed:\n%s", p.Name, daemonStacks())
			}
			p.daemon.terminate()
			p.daemon.client.close()
		}
		synctest.Wait()
		p.daemon = nil
		s.Must(images[p].Restore())
	}
}

func daemonStacks() string {
	return bubble.Stacks(func(stack string) bool { return strings.Contains(stack, "rookery/peer.(*Peer).Run") })
}
