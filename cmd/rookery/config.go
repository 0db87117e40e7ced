package main

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

const (
	defaultDataDir = "/var/lib/rookery"
	defaultConfig  = "/etc/rookery/config.yaml"
	envPrefix      = "ROOKERY_"
)

// config is how a peer is set up. Every value is a flag of `rookery up`, a key
// of the configuration file and an environment variable (data-dir is
// ROOKERY_DATA_DIR); a flag wins over the environment, that over the file,
// and that over what the cluster stores of the site's settings.
// configs/rookery.yaml explains each.
type config struct {
	Name             string
	DataDir          string
	Keys             keysConfig
	PodLogsDir       string
	AdvertiseAddress string
	portsConfig
	Join    []string // hosts
	Token   string
	Witness bool
	clusterConfig
	NodePorts      string
	SiteAddress    []string // at most one of each IP family
	LoadBalancer   []string // ranges of addresses
	PodmanSocket   string
	Names          namesConfig
	Labels         map[string]string
	UnsafeSysctls  []string
	EvictAfter     time.Duration
	Watchdog       string
	ManualFirewall bool
	ComposeFolders string
	Rebalance      rebalanceAfter
	CopyLimit      uint32 // MB/s; 0: none
	LogLevel       string
	AlertsFile     string
	Audit          auditConfig
	OIDC           oidcConfig
	Ingress        ingressConfig
	Backup         backupConfig
	Images         imageConfig
	Resources      resourcesConfig

	mended []string // no setting: the files that were put back before all this was read

	installed string // no setting: the path of this very program where a bundle has installed it; empty: none has

	given map[string]string // no setting: those that were set, as text, for a report

	typed    map[string]string // no setting: those of given that are flags
	inEffect map[string]string // no setting: see [settingsInEffect]

	site siteState // no setting

	unread   error // no setting: what the configuration file has that was not read
	checking bool  // no setting: `check` asks, so nothing is at stake if a mistake is fatal
}

// portsConfig is where this machine listens.
type portsConfig struct {
	Port          uint16
	GossipPort    uint16
	WireGuardPort uint16
	KubeletPort   uint16 // 0: none
}

func (c *portsConfig) flags(f *pflag.FlagSet) {
	f.Uint16Var(&c.Port, "port", 6443, "TCP port of the API, Raft and peer traffic")
	f.Uint16Var(&c.GossipPort, "gossip-port", 7946, "TCP and UDP port of gossip")
	f.Uint16Var(&c.WireGuardPort, "wireguard-port", 0,
		"UDP port of the pod network's tunnels; unset: the one that the cluster was made with, 7820 for a new one")
	f.Uint16Var(&c.KubeletPort, "kubelet-port", 10250, "TCP port where monitoring finds this peer's pods, as on a kubelet; 0 for none")
}

// clusterConfig is what a cluster is made with.
type clusterConfig struct {
	PodCIDR       []string // one of each IP family, the first preferred; so ServiceCIDR and ClusterDNS
	ServiceCIDR   []string
	ClusterDNS    []string // empty: the tenth address of each ServiceCIDR
	ClusterDomain string
	Network       string
}

func (c *clusterConfig) flags(f *pflag.FlagSet) {
	const fixed = ". Fixed when the cluster is made"
	f.StringSliceVar(&c.PodCIDR, "pod-cidr", []string{"10.42.0.0/16"}, "addresses of pods: an IPv4 network, an IPv6 one, "+
		"or one of each, whose first is preferred; each peer gets a /24, or a /64"+fixed)
	f.StringSliceVar(&c.ServiceCIDR, "service-cidr", []string{"10.43.0.0/16"},
		"addresses of Services, of the same families as --pod-cidr"+fixed)
	f.StringSliceVar(&c.ClusterDNS, "cluster-dns", nil,
		"addresses of the cluster's DNS, local to each peer"+fixed+" (default: the tenth of each --service-cidr)")
	f.StringVar(&c.ClusterDomain, "cluster-domain", "cluster.local", "DNS domain of the cluster"+fixed)
	f.StringVar(&c.Network, "network", "wireguard", "pod network between peers: wireguard (encrypted), vxlan, or direct "+
		"(all peers on one segment). For a new cluster; 'rookery net use' changes it")
}

// The groups of flags that a verb treats on their own.
const (
	groupStart   = "Starting"
	groupPeer    = "This peer"
	groupJoining = "Joining a cluster"
	groupCluster = "A new cluster"

	groupServices = "Services"
	groupDNS      = "DNS"
	groupIngress  = "Ingress and certificates"
	groupBackups  = "Backups"
	groupOIDC     = "OpenID Connect"
)

// flags declares every setting once: name, default, meaning and group. Help and docs/reference/configuration.md have
// them in this order.
func (c *config) flags(f *pflag.FlagSet) {
	f.SortFlags = false
	declare(f, groupPeer, c.peerFlags)
	declare(f, groupJoining, c.joinFlags)
	declare(f, groupCluster, c.clusterConfig.flags)
	declare(f, "Ports", c.portsConfig.flags)
	declare(f, groupServices, c.serviceFlags)
	declare(f, groupDNS, c.Names.flags)
	declare(f, groupIngress, c.Ingress.flags)
	declare(f, "Pods and volumes", c.podFlags)
	declare(f, "Resources and eviction", c.Resources.flags)
	declare(f, "Images and runtimes", c.Images.flags)
	declare(f, groupBackups, c.Backup.flags)
	declare(f, "Encryption of Secrets", c.Keys.flags)
	declare(f, "Logs and alerts", c.logFlags)
	declare(f, groupOIDC, c.OIDC.flags)
	markSiteSettings(f)
}

// declare adds the settings of one group to f, and has their lists take spaces.
func declare(f *pflag.FlagSet, title string, flags func(*pflag.FlagSet)) {
	group := pflag.NewFlagSet(title, pflag.ContinueOnError)
	group.SortFlags = false
	flags(group)
	var names []string
	group.VisitAll(func(setting *pflag.Flag) {
		allowSpaces(setting)
		cli.Lenient(setting)
		f.AddFlag(setting)
		names = append(names, setting.Name)
	})
	cli.Group(f, title, names...)
}

// showOnly leaves the flags of all other groups out of a verb's help. They work all the same.
func showOnly(f *pflag.FlagSet, groups ...string) {
	f.VisitAll(func(fl *pflag.Flag) { fl.Hidden = !slices.Contains(groups, cli.GroupOf(fl)) })
}

func (c *config) peerFlags(f *pflag.FlagSet) {
	f.StringVar(&c.Name, "name", "", "this peer's name, unique in the cluster (default: the hostname at the first start)")
	if host, err := os.Hostname(); err == nil { // else --name has to be given, and validate says so
		c.Name = strings.ToLower(strings.SplitN(host, ".", 2)[0])
	}
	f.StringVar(&c.DataDir, "data-dir", defaultDataDir, "where this peer keeps its state")
	f.StringVar(&c.AdvertiseAddress, "advertise-address", "", "address at which the other peers reach this one "+
		"(default: that of the interface with the default route, or the only one)")
	f.StringToStringVar(&c.Labels, "labels", nil, "labels of this peer's Node, KEY=VALUE")
	f.StringVar(&c.PodmanSocket, "podman-socket", "/run/podman/podman.sock", "where Podman's API listens")
}

func (c *config) joinFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&c.Join, "join", nil,
		"HOST or HOST:PORT of any peer of the cluster to join, or several of them; needed once")
	f.StringVar(&c.Token, "token", "", "token to join with, from 'rookery token create'; needed once. The flag reads it from standard input if it is -")
	f.BoolVar(&c.Witness, "witness", false,
		"only vote: run no pods, and have no key of the cluster to sign with. Fixed when the machine joins")
}

func (c *config) serviceFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&c.SiteAddress, "site-address", nil, "a free address of the LAN at which the site answers, "+
		"whichever peers are up: IPv4, IPv6, or one of each")
	f.StringVar(&c.NodePorts, "node-ports", "30000-32767", "ports of NodePort Services")
	f.StringSliceVar(&c.LoadBalancer, "load-balancer-addresses", nil, "free addresses of the LAN for Services of type "+
		"LoadBalancer, IPv4 or IPv6: FIRST-LAST, a network or one address; the same on every peer")
}

func (c *config) podFlags(f *pflag.FlagSet) {
	f.StringVar(&c.PodLogsDir, "pod-logs-dir", "/var/log/pods",
		"where containers print to, as log shippers expect it; links to it are in containers/ beside it")
	f.StringSliceVar(&c.UnsafeSysctls, "unsafe-sysctls", nil,
		"namespaced kernel settings that pods on this peer may have beside the safe ones; a name may end in *")
	f.BoolVar(&c.ManualFirewall, "manual-firewall", false,
		"add no accept rules for pods to the forward chains of other firewalls, and remove those that were added")
	f.StringVar(&c.ComposeFolders, "compose-folders", compose.LiveFolders,
		"the bind mounts of Compose projects that are first brought up here: live, as in Docker, or copy")
	f.StringVar(&c.Watchdog, "watchdog", "",
		"hardware watchdog, such as /dev/watchdog0, that resets this machine if its fenced pods cannot be stopped in time")
	f.Var(cli.DurationOrZero(&c.EvictAfter, 5*time.Second), "evict-after",
		"how long pods stay on a peer that is gone, unless they say otherwise")
	c.Rebalance.after = 5 * time.Minute
	f.Var(&c.Rebalance, "rebalance-after",
		"how long a peer that returns or joins is steady before pods move to it, or off; the same on every peer")
	f.Uint32Var(&c.CopyLimit, "volume-copy-limit", 0,
		"MB a second that this peer sends at most to copy its replicated volumes, unless a pod waits for one; 0 is no limit")
}

func (c *config) logFlags(f *pflag.FlagSet) {
	f.StringVar(&c.LogLevel, "log-level", "info", "the least severity that is logged: debug, info, warn or error")
	f.StringVar(&c.AlertsFile, "alerts-file", "",
		"file that says who is told of problems, unless there is the ConfigMap kube-system/rookery-alerts")
	c.Audit.flags(f)
}
