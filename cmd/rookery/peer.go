package main

import (
	"cmp"
	"log/slog"
	"net/netip"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/cmd/rookery/embedded"
	"github.com/rundigitalplatform/rookery/configs"
	"github.com/rundigitalplatform/rookery/control/apiserver/allocation"
	"github.com/rundigitalplatform/rookery/peer"
)

// peer is what the running peer is told: every setting, parsed. It opens the logs that are set.
func (c *config) peer(id *identity.Identity, kept *storage, addr netip.Addr, log *slog.Logger) (cfg peer.Config, err error) {
	cfg = peer.Config{
		Version: version, KubernetesVersion: kubernetesVersion(), Identity: id, DataDir: c.DataDir, Mended: c.mended, SecretsKeys: c.secretsKeys(), Address: addr, Seeds: c.seeds(),
		Ports:      c.ports(id.Settings()),
		EvictAfter: c.EvictAfter, CopyLimit: int64(c.CopyLimit) * 1e6, LANNames: c.Names.serves(), Engine: kept.podman, Storage: kept,
		Watchdog:  c.Watchdog,
		Delivery:  embedded.Delivery.Unpack,
		Mount:     embedded.Mount.Unpack,
		Passkey:   embedded.Passkey.Unpack,
		WireGuard: companion(embedded.WireGuard, log),
		Guard:     companion(embedded.Guard, log), Log: log,
		Pods: peer.Pods{LogsDir: c.PodLogsDir, Labels: c.Labels, UnsafeSysctls: c.UnsafeSysctls, Max: c.Resources.MaxPods, Images: c.Images.Policy},
	}
	cfg.SettlePool = []string{"/proc/self/exe", settlePoolVerb}
	if embedded.Trial.Carried() {
		cfg.Pods.Trial = embedded.Trial.Bytes
	}
	cfg.DockerHost = dockerwire.Socket(c.DataDir)
	cfg.ManualFirewall = c.ManualFirewall
	cfg.Pods.DockerSocket = embedded.DockerSocket.Bytes
	cfg.Pods.FileTools = embedded.FileTools.InMemory
	cfg.Rebalance = c.Rebalance.after
	request := stopRequest(c.DataDir)
	cfg.EndPods, cfg.Stopped = request.endPods, func(notice string) { request.answer(notice, log) }
	cfg.Diagnosis = c.diagnose
	cfg.MachineStops = func() bool { return daemon.MachineStops(configs.StopTimeout, log) }
	if c.AdvertiseAddress != "" {
		cfg.Advertised = addr
	}
	first, count, err := c.nodePorts()
	if err != nil {
		return cfg, err
	}
	cfg.Ports.Node = allocation.PortRange{First: first, Last: first + count - 1}
	if cfg.LoadBalancer, err = c.balancerAddresses(); err != nil {
		return cfg, err
	}
	if cfg.SiteAddress, err = c.siteAddresses(); err != nil {
		return cfg, err
	}
	if cfg.Pods.Resources, err = c.Resources.load(); err != nil {
		return cfg, err
	}
	if cfg.DNS, err = c.Names.server(id.Settings().Domain); err != nil {
		return cfg, err
	}
	if cfg.Ingress, err = c.Ingress.load(); err != nil {
		return cfg, err
	}
	if cfg.Ingress.Access, err = c.Ingress.access(); err != nil {
		return cfg, err
	}
	if cfg.OIDC, err = c.OIDC.load(); err != nil {
		return cfg, err
	}
	if cfg.Backups, err = c.Backup.backups(); err != nil {
		return cfg, err
	}
	if cfg.Alerts, err = c.alertSettings(); err != nil {
		return cfg, err
	}
	cfg.Audit, err = c.Audit.open()
	return cfg, err
}

// New clusters leave WireGuard's usual port to the user's VPN. Theirs is below the ephemeral ports, and the ranges that
// media servers publish.
const newWireGuardPort, usualWireGuardPort = 7820, 51820

// ports are those of this machine in a cluster, without the node ports.
func (c *config) ports(made identity.Settings) peer.Ports {
	tunnels := cmp.Or(c.WireGuardPort, made.WireGuardPort, usualWireGuardPort)
	return peer.Ports{API: c.Port, Gossip: c.GossipPort, WireGuard: tunnels, Kubelet: c.KubeletPort}
}
