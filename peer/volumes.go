package peer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/controller"
	"github.com/rundigitalplatform/rookery/copies"
	"github.com/rundigitalplatform/rookery/follow"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/btrfs"
	"github.com/rundigitalplatform/rookery/volume/directory"
	"github.com/rundigitalplatform/rookery/volume/keeper"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/plain"
)

// volumes are the PersistentVolumes of this machine, by kind.
type volumes struct {
	local  *directory.Store
	copier *copies.Copier
	keeper *keeper.Keeper
	client kubernetes.Interface
	events record.EventBroadcaster
	fills  fills
}

func (p *Peer) newVolumes() (*volumes, error) {
	client, err := kubernetes.NewForConfig(p.api.ClientConfig("system:rookery-volumes", "system:masters"))
	if err != nil {
		return nil, fmt.Errorf("make client for volumes: %w", err)
	}
	config := p.api.ClientConfig("system:rookery-volumes", "system:masters")
	config.ContentConfig = rest.ContentConfig{} // kinds that are not built in have no protobuf
	kept, err := snapshots.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("make client for snapshots: %w", err)
	}
	core, log, dir := p.api.Informers().Core().V1(), p.log.With("component", "volume"), filepath.Join(p.cfg.DataDir, "volumes")
	replicated := filepath.Join(dir, "replicated")
	v := &volumes{client: client, local: directory.New(filepath.Join(dir, "local")), events: record.NewBroadcaster()}
	v.events.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: client.CoreV1().Events("")})
	v.copier = copies.New(copies.Config{
		Peer: p.id.Name(), Client: client, Volumes: core.PersistentVolumes(), Snapshots: kept, Current: p.store.Sync, Dir: replicated, Limit: p.cfg.CopyLimit, Log: log,
		Store: func() (volume.Snapshotter, error) { return p.openReplicated(replicated, log) },
		Room:  func() (int64, error) { return p.roomOf(replicated) },
		Used:  func() bool { _, err := os.Stat(replicated); return err == nil },
		Users: p.claimUsers, Unleased: p.once.unleased, Peers: p.volumePeers, Claims: core.PersistentVolumeClaims(), Ledger: filepath.Join(dir, "ledger.json"),
		Local: v.local, LocalRoom: func() (int64, error) { return p.roomOf(filepath.Join(dir, "local")) },
		Do: func(peer string, req *http.Request) (*http.Response, error) {
			base, _, err := p.agentOf(req.Context(), peer)
			if err != nil {
				return nil, err
			}
			req.URL.Host = base.Host
			return (&http.Client{Transport: unhurried(p.transport(peer))}).Do(req)
		},
		Events: v.events.NewRecorder(scheme.Scheme, v1.EventSource{Component: volume.Driver, Host: p.id.Name()}),
	})
	v.keeper = keeper.New(keeper.Config{
		Peer: p.id.Name(), Store: v.of, Client: client, Volumes: core.PersistentVolumes(), Claims: core.PersistentVolumeClaims(), Log: log,
	})
	return v, nil
}

// claimUsers implements copies.Config. An archive that is unpacked is a user, too.
func (p *Peer) claimUsers() (all []copies.User, known bool) {
	known = p.agent.ClaimUsers(func(pod *v1.Pod, claims []string, running bool) {
		all = append(all, copies.User{Namespace: pod.Namespace, Name: pod.Name, Claims: claims, Running: running})
	})
	for _, claim := range p.volumes.fills.all() {
		namespace, name, _ := strings.Cut(claim, "/")
		all = append(all, copies.User{Namespace: namespace, Name: "(the unpacking of an archive)", Claims: []string{name}, Running: true})
	}
	return all, known
}

// all are the claims that are being filled.
func (f *fills) all() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.claims))
}

// volumePeers implements copies.Config.
func (p *Peer) volumePeers() map[string]lifecycle.Peer {
	nodes, err := p.api.Informers().Core().V1().Nodes().Lister().List(labels.Everything())
	if err != nil {
		p.log.Error("nodes are not readable", "err", err)
	}
	return controller.VolumePeers(nodes, membership{p}.Snapshot(), time.Since(p.started) > unheard, time.Now())
}

// watchPeers tells the volumes when peers come, go or are cordoned, until ctx ends.
func (p *Peer) watchPeers(ctx context.Context) error {
	changed := p.live.subscribe()
	defer p.live.unsubscribe(changed)
	nodes := p.api.Informers().Core().V1().Nodes().Informer()
	stop, err := follow.Watch(ctx, p.log, follow.Handlers{nodes: follow.Each(func(any) { p.volumes.copier.Changed() })})
	defer stop()
	for err == nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-changed:
			p.volumes.copier.Changed()
		}
	}
	return err
}

// reserveOf is how much of a directory's disk volumes leave free: a ninth more than that at which pods
// are evicted, and a hundredth of the disk at least.
func reserveOf(dir string, settings eviction.Settings) (int64, error) {
	thresholds, err := settings.Thresholds()
	if err != nil {
		return 0, err
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return 0, fmt.Errorf("look at the disk of %s: %w", dir, err)
	}
	size := int64(disk.Blocks) * int64(disk.Bsize)
	reserve := size / 100
	for _, t := range thresholds {
		if t.Signal == eviction.NodeFSAvailable || t.Signal == eviction.ImageFSAvailable {
			reserve = max(reserve, t.Value.Of(size)/9*10)
		}
	}
	return reserve, nil
}

// roomOf is how many bytes more of replicated volumes there is room for, whether the machine has had any or not.
func (p *Peer) roomOf(dir string) (int64, error) {
	for {
		_, err := os.Stat(dir)
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		dir = filepath.Dir(dir) // the data directory is there
	}
	reserve, err := reserveOf(dir, p.cfg.Pods.Resources.Eviction)
	if err != nil {
		return 0, err
	}
	return btrfs.Room(dir, reserve)
}

// openReplicated opens the store that this machine has. If it has none it gets one: on btrfs where that can be had.
func (p *Peer) openReplicated(dir string, log *slog.Logger) (volume.Snapshotter, error) {
	freezers := &freezers{peer: p, file: filepath.Join(dir, "frozen")}
	if err := freezers.thawLeft(); err != nil {
		return nil, err
	}
	if !plain.Used(dir) {
		if err := os.MkdirAll(dir, 0o700); err != nil { // it may be on a disk of its own
			return nil, err
		}
		reserve, err := reserveOf(dir, p.cfg.Pods.Resources.Eviction)
		if err != nil {
			return nil, err
		}
		store, err := btrfs.Open(btrfs.Config{Dir: dir, Log: log, Reserve: reserve, Freeze: freezers.freeze})
		if !errors.Is(err, btrfs.ErrUnsupported) {
			return store, err
		}
		log.Warn("replicated volumes are kept in plain directories here from now on, and copied every few minutes", "err", err)
	}
	return plain.Open(plain.Config{Dir: dir, Freeze: freezers.freeze})
}

// unhurried has little wait in the kernel to be sent: the line is free whenever the sender makes a pause.
func unhurried(t *http.Transport) *http.Transport {
	const most = 128 << 10
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if tcp, ok := conn.(*net.TCPConn); ok {
			if raw, err := tcp.SyscallConn(); err == nil {
				// Without it, more waits; what is sent is the same.
				_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, most) })
			}
		}
		return conn, err
	}
	return t
}

// of is the store of a volume's kind.
func (v *volumes) of(pv *v1.PersistentVolume) (volume.Store, error) {
	if volume.Kind(pv) == volume.KindReplicated {
		return v.copier.Disk()
	}
	return v.local, nil
}

// Open implements mounts.Store.
func (v *volumes) Open(ctx context.Context, pv *v1.PersistentVolume) (string, error) {
	if v.fills.busy(claimOf(pv)) {
		return "", errFilling
	}
	if pv.Annotations[volume.AwaitsAnnotation] != "" { // before it is moved: a copy of nothing is worse than none
		return "", errAwaits
	}
	return v.open(ctx, pv)
}

func (v *volumes) open(ctx context.Context, pv *v1.PersistentVolume) (string, error) {
	if volume.Kind(pv) == volume.KindReplicated {
		return v.copier.Open(ctx, pv)
	}
	return v.local.Path(volume.Name(pv))
}

// runSnapshots looks after the snapshots that users keep, once there are some.
func (p *Peer) runSnapshots(ctx context.Context) error {
	err := p.api.AwaitObject(ctx, snapshotv1.GroupName)
	if err == nil {
		err = p.volumes.copier.RunSnapshots(ctx)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// runEvents passes on what the volumes tell, until ctx ends.
func (v *volumes) runEvents(ctx context.Context) error {
	<-ctx.Done()
	v.events.Shutdown()
	return nil
}
