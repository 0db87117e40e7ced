package peer

import (
	"context"
	"net/netip"

	"k8s.io/component-base/metrics/legacyregistry"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/dnsserver"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/internal/host/fitness/disk"
	"github.com/rundigitalplatform/rookery/internal/host/sockets"
	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/peer/power/logind"
	"github.com/rundigitalplatform/rookery/peer/volumes"
	"github.com/rundigitalplatform/rookery/volume/folders"
	"github.com/rundigitalplatform/rookery/volume/mounts"
)

// linux is the machine that this program runs on.
func linux(cfg Config) *Machine {
	return &Machine{
		System:  linuxSystem{Machine: node.ThisMachine()},
		Sockets: sockets.Kernel{},
		Runtime: cfg.Engine,
		Disks:   linuxDisks{},
		Mounts:  linuxMounts{mounts.NewKernelTable(cfg.Log.With("component", "volume"))},
		Packets: linuxPackets{},
		Freezer: fence.System{Guard: cfg.Guard, Dir: fence.Dir(cfg.DataDir), Watchdog: cfg.Watchdog},
		Metrics: legacyregistry.Registerer(),
	}
}

type linuxSystem struct {
	system.Linux
	node.Machine
}

func (linuxSystem) WatchShutdown(ctx context.Context, cfg logind.Config) error {
	return logind.RunOnSystemBus(ctx, cfg)
}

type linuxDisks struct{ volumes.Btrfs }

func (linuxDisks) Probe(of string, places func() []disk.Place) fitness.Probe {
	return disk.Probe(of, places)
}

func (linuxDisks) CheckDataDir(dir string) check.Finding { return check.DataDirAtRest(dir) }

type linuxMounts struct{ *mounts.KernelTable }

func (linuxMounts) Folders(cfg folders.Config) Folders { return folders.New(cfg) }

type linuxPackets struct{}

func (linuxPackets) Open(cfg network.Config, self string, changed func()) (PodNetwork, Prober, error) {
	pods, err := network.New(cfg)
	if err != nil {
		return nil, nil, err
	}
	measured := network.NewMetered(pods)
	legacyregistry.Registerer().MustRegister(measured)
	return measured, network.NewProber(pods, self, changed), nil
}

func (linuxPackets) DNSPort(at ...netip.Addr) uint16 { return dnsserver.FreePort(at...) }

func (linuxPackets) HoldPorts(ctx context.Context, ports []uint16) error {
	return network.HoldPorts(ctx, ports)
}

func (linuxPackets) ReleasePorts(ctx context.Context) error { return network.ReleasePorts(ctx) }

func (linuxPackets) Counts(family knftables.Family, set string) ([]nft.Count, error) {
	return network.Counts(family, set)
}

func (linuxPackets) CheckFirewall(ctx context.Context, pods netip.Prefix, ports ...string) network.Feature {
	return network.CheckFirewall(ctx, pods, ports...)
}
