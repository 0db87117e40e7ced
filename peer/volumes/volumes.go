// Package volumes puts the persistent volumes of one peer together: the stores on its disk, their copies on other
// peers, their sizes, their files, and the survey of all peers. It decides how much of the disk they may have.
package volumes

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
	"k8s.io/kubernetes/pkg/util/kernel"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/peer/routes/survey"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/podman"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/copies"
	"github.com/rundigitalplatform/rookery/volume/files"
	"github.com/rundigitalplatform/rookery/volume/freeze"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/journal/relay"
	"github.com/rundigitalplatform/rookery/volume/keeper"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/mounts"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// user is who volumes are to the API.
const user = "system:rookery-volumes"

// API is this peer's Kubernetes API. The apiserver's Server is one.
type API interface {
	ClientConfig(name string, groups ...string) *rest.Config
	Informers() informers.SharedInformerFactory
	AwaitObject(ctx context.Context, group string) error
}

// Agent runs the pods. It is first called when the volumes run or are asked, so it may be made after them.
type Agent interface {
	files.Agent
	ClaimUsers(each func(pod *v1.Pod, claims []string, running bool)) (known bool)
	Sandboxes(namespace, claim string) (all []*runtime.Sandbox, starting bool)
}

// Remote is the way to other peers. Package remote has it.
type Remote interface {
	Endpoint(ctx context.Context, peer string) (*url.URL, http.RoundTripper, error)
	Transport(peer string) *http.Transport
	Admin(peer string) (*adminapi.Client, error)
}

// Liveness wakes when a peer dies or comes back.
type Liveness interface {
	Subscribe() <-chan struct{}
	Unsubscribe(<-chan struct{})
}

// Config is what [Volumes] need; all of it is required, unless a field says otherwise.
type Config struct {
	Self      string
	Dir       string            // of all volumes
	CopyLimit int64             // bytes a second that go into copies; 0: no limit
	Eviction  eviction.Settings // of pods: volumes leave more than that free
	Restic    restic.Settings   // of backups; may be zero
	ResticDir string            // for restic's cache
	// Site is the cluster's ID. It is first called when the volumes run.
	Site func() (string, error)
	// SiteRestic takes the place of Restic, unless it is nil.
	SiteRestic func() (restic.Settings, error)
	API        API
	Agent      Agent
	Remote     Remote
	Liveness   Liveness
	Freezer    func(*runtime.Sandbox) (podman.Freezer, error)
	Paused     func(podman.Freezer) bool // as in [freeze.Config]
	// Checkpoints is that of [survey.Survey].
	Checkpoints func() ([]*checkpoint.Checkpoint, error)
	// Sync, Peers and Unleased are Current, Peers and Unleased of [copies.Config].
	Sync     func(context.Context) error
	Peers    func() map[string]lifecycle.Peer
	Unleased func() bool
	Log      *slog.Logger // without a component
	// Lease and MountProgram are Lease and Program of [mounts.Config].
	Lease        func() mounts.Lease
	MountProgram func() (string, error)
	// SettlePool is [btrfs.Config.Settle].
	SettlePool []string
	// FoldersDir is the run directory of live folders.
	FoldersDir string
	// Operations lock the claim of an import or a move between pools; nil: nothing does.
	Operations executor.Operations
	// Locked tells whether an operation has one of some claims; nil: none ever has.
	Locked func(claims ...string) bool
	// System, Pools and Mounts are the machine's; nil: this one's.
	System system.System
	Pools  Pools
	Mounts mounts.Table
	// Gate and PathsChanged are those of [copies.Config], and may be nil.
	Gate         relay.Gate
	PathsChanged func()
}

// Volumes are the parts that look after this machine's PersistentVolumes. The caller runs Copier, Keeper and the Run
// methods.
type Volumes struct {
	Client    kubernetes.Interface
	Snapshots snapshots.Interface
	Copier    *copies.Copier
	Keeper    *keeper.Keeper
	Files     *files.Volumes
	Survey    survey.Survey
	Mounts    *mounts.Server
	Binder    *mounts.Binder

	cfg    Config
	log    *slog.Logger
	pools  *pooling
	events record.EventBroadcaster
	run    string // differs for each daemon

	frozenMu sync.Mutex
	frozen   *freeze.Pods // nil until [Volumes.freezer] has succeeded
}

// New makes the parts; none changes the disk before it runs.
func New(cfg Config) (*Volumes, error) {
	client, err := kubernetes.NewForConfig(cfg.API.ClientConfig(user, "system:masters"))
	if err != nil {
		return nil, fmt.Errorf("make client for volumes: %w", err)
	}
	log := cfg.Log.With("component", "volume")
	cfg.System, cfg.Pools = system.OrLinux(cfg.System), cmp.Or[Pools](cfg.Pools, Btrfs{})
	if cfg.Mounts == nil {
		cfg.Mounts = mounts.NewKernelTable(log)
	}
	v := &Volumes{Client: client, cfg: cfg, log: log, events: record.NewBroadcaster(), run: rand.Text()}
	if v.pools, err = newPooling(v); err != nil {
		return nil, err
	}
	v.events.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: client.CoreV1().Events("")})
	config := cfg.API.ClientConfig(user, "system:masters")
	config.ContentConfig = rest.ContentConfig{} // kinds that are not built in have no protobuf
	kept, err := snapshots.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("make client for snapshots: %w", err)
	}
	v.Copier, v.Snapshots = v.newCopier(kept), kept
	core, classes := cfg.API.Informers().Core().V1(), cfg.API.Informers().Storage().V1().StorageClasses().Lister()
	pvs, claims := core.PersistentVolumes(), core.PersistentVolumeClaims()
	v.Files = files.New(files.Config{
		Self: cfg.Self, Client: client, Cached: pvs.Lister(), Local: v.pools.Local(), Replicated: v.Copier, Agent: cfg.Agent,
		Use: v.pools.Use, Live: v.live, Beside: v.beside, Log: v.log,
	})
	v.Mounts = mounts.New(mounts.Config{
		Self: cfg.Self, Client: client, Snapshots: kept, Claims: claims.Lister(), Volumes: pvs.Lister(), Copier: v.Copier,
		Files: v.Files, Lease: cfg.Lease, Program: cfg.MountProgram, Endpoint: cfg.Remote.Endpoint, Log: v.log,
		Spool: cfg.Dir, Room: v.uploadRoom, Peers: cfg.Peers, Table: cfg.Mounts,
		Kept: func(ctx context.Context, claim string) ([]inventory.Kept, error) { return v.Survey.KeptOf(ctx, claim) },
	})
	if v.Binder, err = mounts.NewBinder(v.Mounts, cfg.FoldersDir, v.recorder(), v.locked); err != nil {
		return nil, err
	}
	v.Keeper = keeper.New(keeper.Config{
		Peer: cfg.Self, Store: v.Files.Store, Client: client, Volumes: pvs, Claims: claims, Log: v.log,
	})
	nodes := core.Nodes().Lister()
	v.Survey = survey.Survey{
		Copier: v.Copier, Peers: cfg.Peers, PVs: pvs.Lister(), Claims: claims.Lister(), Pods: core.Pods().Lister(),
		Checkpoints: cfg.Checkpoints, Latest: v.latest,
		Users: func(pods []*v1.Pod) []lifecycle.Pod {
			all, _ := nodes.List(labels.Everything()) // a cache does not fail
			return controller.VolumePods(pods, all, claims.Lister(), pvs.Lister())
		},
		Synced: func() bool {
			return pvs.Informer().HasSynced() && claims.Informer().HasSynced() && core.Pods().Informer().HasSynced()
		},
		CheckSchedule: func(claim *v1.PersistentVolumeClaim) error {
			return controller.CheckSchedule(claim, classes, pvs.Lister())
		},
	}
	return v, nil
}

// latest is Latest of [survey.Survey]. Without a quorum the API answers with what this peer has.
func (v *Volumes) latest(ctx context.Context) (all []*v1.PersistentVolume, err error) {
	list, err := v.Client.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for i := range list.Items {
		all = append(all, &list.Items[i])
	}
	return all, nil
}

func (v *Volumes) newCopier(kept snapshots.Interface) *copies.Copier {
	core, replicated := v.cfg.API.Informers().Core().V1(), filepath.Join(v.cfg.Dir, "replicated")
	return copies.New(copies.Config{
		Peer: v.cfg.Self, Client: v.Client, Snapshots: kept, Current: v.cfg.Sync, Log: v.log,
		Volumes: core.PersistentVolumes(), Claims: core.PersistentVolumeClaims(),
		Dir: replicated, Ledger: filepath.Join(v.cfg.Dir, "ledger.json"), Local: v.pools.Local(), Freeze: v.freeze,
		Pools: v.pools, Bound: func() []string { return v.Binder.Volumes() },
		Vacate: func(claims []string) string { return v.Binder.Vacate(claims) },
		Users:  v.claimUsers, Unleased: v.cfg.Unleased, Peers: v.cfg.Peers, Do: v.send, Limit: v.cfg.CopyLimit,
		Exposed: func() (all, occupied []string) { return v.Binder.Exposed() }, Gate: v.cfg.Gate, PathsChanged: v.cfg.PathsChanged,

		Store:       func() (volume.Snapshotter, error) { return v.pools.Replicated() },
		Used:        v.pools.Used,
		Room:        func() (int64, error) { return v.roomOf(replicated) },
		LocalRoom:   func() (int64, error) { return v.roomOf(filepath.Join(v.cfg.Dir, "local")) },
		JournalRoom: v.journalRoom,
		Events:      v.recorder(),
	})
}

func (v *Volumes) recorder() record.EventRecorder {
	return v.events.NewRecorder(scheme.Scheme, v1.EventSource{Component: volume.Driver, Host: v.cfg.Self})
}

// mapsFUSE reports whether the kernel has idmapped mounts of FUSE file systems.
var mapsFUSE = sync.OnceValue(func() bool {
	running, err := kernel.GetVersion()
	return err == nil && running.AtLeast(version.MajorMinor(6, 12))
})

// claimUsers implements copies.Config. An archive that is unpacked is a user, too.
func (v *Volumes) claimUsers() (all []copies.User, known bool) {
	known = v.cfg.Agent.ClaimUsers(func(pod *v1.Pod, claims []string, running bool) {
		direct := !ptr.Deref(pod.Spec.HostUsers, true) && !mapsFUSE()
		all = append(all, copies.User{Namespace: pod.Namespace, Name: pod.Name, Claims: claims, Running: running, Direct: direct})
	})
	for _, claim := range v.Files.Filling() {
		namespace, name, _ := strings.Cut(claim, "/")
		all = append(all, copies.User{
			Namespace: namespace, Name: "(the unpacking of an archive)", Claims: []string{name}, Running: !v.Files.Opening(claim),
		})
	}
	return all, known
}

// RunPeers tells the volumes when peers come, go or are cordoned, until ctx ends.
func (v *Volumes) RunPeers(ctx context.Context) error {
	changed := v.cfg.Liveness.Subscribe()
	defer v.cfg.Liveness.Unsubscribe(changed)
	nodes := v.cfg.API.Informers().Core().V1().Nodes().Informer()
	stop, err := follow.Watch(ctx, v.cfg.Log, follow.Handlers{nodes: follow.Each(func(any) { v.Copier.Changed() })})
	defer stop()
	for err == nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-changed:
			v.Copier.Changed()
		}
	}
	return err
}

// RunSnapshots looks after the snapshots that users keep, once there are some.
func (v *Volumes) RunSnapshots(ctx context.Context) error {
	err := v.cfg.API.AwaitObject(ctx, snapshotv1.GroupName)
	if err == nil {
		err = v.Copier.RunSnapshots(ctx)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// RunEvents passes on what the volumes tell, until ctx ends.
func (v *Volumes) RunEvents(ctx context.Context) error {
	<-ctx.Done()
	v.events.Shutdown()
	return nil
}

// Admin is what the admin API answers of volumes.
func (v *Volumes) Admin() adminapi.Volumes {
	return adminapi.Volumes{
		List: v.Survey.Volumes, Kept: v.Survey.Kept, Discard: v.Survey.Discard, Costs: v.Survey.Costs,
		Home: v.Files.Home, Read: v.Files.Read, Fill: v.fill, Restic: v, Scrub: v.scrub, Mount: v.Mounts,
		Pools: v.Survey.Pools, ChangePool: v.pools.change,
	}
}

// scrub has all peers scrub at the same time.
func (v *Volumes) scrub(ctx context.Context) []inventory.Scrub {
	peers := v.cfg.Peers()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(peers)), func(name string) bool { return peers[name].Witness })
	all := make([]inventory.Scrub, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		asking.Go(func() {
			err := errors.New("it is away")
			if peers[name].Alive {
				all[i], err = v.Copier.Scrub(ctx, name)
			}
			if all[i].Peer = name; err != nil {
				all[i].Failed = err.Error()
			}
		})
	}
	asking.Wait()
	return all
}
