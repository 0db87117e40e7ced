package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apiserver/pkg/storage/value"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	typedapps "k8s.io/client-go/kubernetes/typed/apps/v1"
	typedbatch "k8s.io/client-go/kubernetes/typed/batch/v1"
	typedcore "k8s.io/client-go/kubernetes/typed/core/v1"
	typedresource "k8s.io/client-go/kubernetes/typed/resource/v1"

	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/node/devices"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/podlogs"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Network gives a pod its addresses. Package network implements it.
type Network interface {
	// Attach wires the network namespace of pid, which may end after the call, and returns the
	// pod's addresses, one of each IP family of the cluster, its first family's first. Those
	// of ports that have a HostPort are published on this machine from then on; one that is
	// taken is an error, in the user's words. It is idempotent: for a pod that is attached it
	// returns the same addresses, and repairs what is missing.
	Attach(ctx context.Context, uid string, pid int, ports []v1.ContainerPort) ([]netip.Addr, error)
	// Detach frees the pod's addresses and ports. Idempotent.
	Detach(ctx context.Context, uid string) error
	// Reconcile detaches every pod that keep does not know: a daemon may have ended before it did. Pods may be
	// attached meanwhile.
	Reconcile(ctx context.Context, keep func(uid string) bool) error
}

// Config is what an agent needs. All fields without a default are required.
type Config struct {
	// Name of this peer, and of its Node object.
	Name string
	// Dir is where pods' files are: DIR/UID.
	Dir string
	// DataDir is the peer's, where the hostPaths that containers write are noted; empty: their symlinks are followed.
	DataDir string
	// PluginDir has the sockets of device plugins and DRA drivers, and what they have allocated; empty: none can register.
	PluginDir string
	// Logs is where containers print to; empty: where the engine has it.
	Logs podlogs.Dir
	// Client writes Node, pods' status and events, reads ConfigMaps and Secrets, and asks for tokens.
	Client kubernetes.Interface
	// PullSecrets reads the imagePullSecrets of other peers' pods, whose images are copied here; nil: Client does.
	PullSecrets typedcore.SecretsGetter
	// Workloads reads which writable layers a Deployment or DaemonSet keeps; nil: Client does.
	Workloads typedapps.AppsV1Interface
	// Jobs does the same for a Job.
	Jobs typedbatch.JobsGetter
	// Devices reads ResourceClaims and the devices of all peers, and deletes ResourceSlices; nil: Client does.
	Devices typedresource.ResourceV1Interface
	// Secrets encrypts what is kept of Secrets in Dir. nil: it is in clear text.
	Secrets value.Transformer
	// Informers is the process's shared factory, fed by the local peer. New asks it for Pods,
	// Services, Nodes, Namespaces, claims, volumes and CronJobs; the caller starts it after New, before or after Run.
	Informers informers.SharedInformerFactory
	// Runtime runs the containers.
	Runtime runtime.Runtime
	// Sources has the images of other peers; nil: each image comes from its registry.
	Sources images.Sources
	// Storage is mended before the first pod is started; nil: nothing can break there.
	Storage Storage
	// Volumes has the files of PersistentVolumes on this machine.
	Volumes mounts.Store
	// Once is for pods that must not run twice in the cluster; nil: there are none.
	Once Once
	// Paused tells whether Once has paused a pod, now or after a time. It must not block. nil: never.
	Paused func(pod *v1.Pod, since time.Time) bool
	// StartOrder has a pod that starts again wait for the other pods that it depends on; nil: it does not wait.
	StartOrder StartOrder
	// AwaitState blocks until the pods that the API has for this peer are not likely to be outdated, as they are after a
	// boot, or ctx ends. No pod starts before. nil: they never are.
	AwaitState func(context.Context)
	// Unfit is why this peer counts as dead, so that its Node is not ready; "" or nil: it does not. It must
	// not block, and [Agent.FitnessChanged] is to be called when the answer changes.
	Unfit func() string
	// ClaimsChanged is told that [Agent.ClaimUsers] may answer otherwise. It must not block, and may be nil.
	ClaimsChanged func()
	// Crashed is told of each container that fails, as a rule once. Its pod waits meanwhile. It may be nil.
	Crashed func(context.Context, Crash)
	// Network wires pods that are not in the host's network.
	Network Network

	// ClusterDNS is the resolver of pods with dnsPolicy ClusterFirst, in the cluster's first IP
	// family: under its other address the same one answers. Invalid: they use the host's.
	ClusterDNS netip.Addr
	// ClusterDomain, by default cluster.local.
	ClusterDomain string
	// NodeAddresses are shown in the Node; those of type InternalIP, one of each IP family at
	// most, are the pods' host addresses. It is asked often, for they may change, and must
	// not block. nil: none.
	NodeAddresses func() []v1.NodeAddress
	// RouteResolver gives an attached pod an address of the cluster DNS as Docker's containers have it; an invalid one
	// if it cannot have one. nil: no pod can.
	RouteResolver func(uid string, pid int) (netip.Addr, error)
	// Unplug takes the interface from an attached pod until the next Attach, and leaves it its addresses. nil: none is.
	Unplug func(uid string) error
	// PodCIDRs are this peer's parts of the pod network, one of each IP family.
	PodCIDRs []netip.Prefix
	// Labels are put on the Node beside the standard ones.
	Labels map[string]string
	// Version is reported as the kubelet's.
	Version string
	// Port is where who reads the Node finds what [Agent.Handler] serves, by default 6443.
	Port int32
	// MaxPods, by default 110 as in kubelet.
	MaxPods int64
	// Images says how many are pulled at once and when their space is freed.
	Images images.Policy
	// System is the machine; nil: this one.
	System system.System
	// Host is what this machine can do for the security of pods.
	Host spec.Host
	// Trial proves that the machine can run pods.
	Trial Trial
	// DockerSocket unpacks the program of the image localhost/rookery-docker-socket; nil: this peer has none.
	DockerSocket func() ([]byte, error)
	// FileTools is the [runtime.ExecOptions.Program] of the command [carried.FileTools]; nil: this peer has none.
	FileTools func() (*os.File, error)
	// WithholdShares holds back the pods that would mount a share, or a path of this machine that is on one.
	WithholdShares bool
	// Isolated holds back the pods on the host's network, which no rule keeps from reaching other machines.
	Isolated bool
	// Resync is how often everything is compared although no event came, by default 60 s.
	Resync time.Duration
	// Resources are what pods may use of the machine.
	Resources Resources
	// Logger, by default slog.Default().
	Logger *slog.Logger
}

// Resources say what of the machine is for pods.
type Resources struct {
	// Reserved is not for pods: of CPU, memory and ephemeral-storage; nil: DefaultReserved.
	Reserved v1.ResourceList
	// Eviction says when pods have to go because the machine runs short; zero: the defaults.
	Eviction eviction.Settings
	// Devices are given to one container each, by the resource that they are asked for by.
	// See devices.New.
	Devices map[v1.ResourceName][]string
	// Extended are other resources that only count, such as licences.
	Extended map[v1.ResourceName]int64
	// Machine is observed for eviction; nil: this one.
	Machine Machine
}

// DefaultReserved is little, for boards of 1 GB: with kubelet's 100 MiB for eviction 200 MiB
// are left to the system and Rookery.
func DefaultReserved() v1.ResourceList {
	return v1.ResourceList{v1.ResourceCPU: resource.MustParse("100m"), v1.ResourceMemory: resource.MustParse("100Mi")}
}

func (r Resources) withDefaults() Resources {
	if r.Reserved == nil {
		r.Reserved = DefaultReserved()
	}
	if r.Eviction.Transition == 0 {
		r.Eviction.Transition = eviction.DefaultTransition
	}
	if r.Machine == nil {
		r.Machine = ThisMachine()
	}
	return r
}

func (c Config) withDefaults() (Config, error) {
	var errs []error
	need := func(ok bool, field string) {
		if !ok {
			errs = append(errs, fmt.Errorf("node config: %s is missing", field))
		}
	}
	need(c.Name != "", "Name")
	need(c.Dir != "", "Dir")
	need(c.Client != nil, "Client")
	need(c.Informers != nil, "Informers")
	need(c.Runtime != nil, "Runtime")
	need(c.Network != nil, "Network")
	if c.PullSecrets == nil && c.Client != nil {
		c.PullSecrets = c.Client.CoreV1()
	}
	if c.NodeAddresses == nil {
		c.NodeAddresses = func() []v1.NodeAddress { return nil }
	}
	if c.ClusterDomain == "" {
		c.ClusterDomain = "cluster.local"
	}
	if c.Port == 0 {
		c.Port = 6443
	}
	c.Resources, c.System = c.Resources.withDefaults(), system.OrLinux(c.System)
	for name := range c.Resources.Extended {
		if err := devices.Check(name); err != nil {
			errs = append(errs, fmt.Errorf("node config: Extended: %w", err))
		}
	}
	if c.MaxPods == 0 {
		c.MaxPods = 110
	}
	if c.Resync == 0 {
		c.Resync = time.Minute
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	return c, errors.Join(errs...)
}

func (c Config) hostIPs() []string {
	var out []string
	for _, a := range c.NodeAddresses() {
		if a.Type == v1.NodeInternalIP {
			out = append(out, a.Address)
		}
	}
	return out
}
