// Package sampler reads what the machine, its pods and its volumes use, and hears of crashed containers. Packages
// history and crashes remember that.
package sampler

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/history"
	"github.com/rundigitalplatform/rookery/admin/history/crashes"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/usage"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume"
)

// Agent runs the pods. It is first called when the sampler runs or is asked, so it may be made after it.
type Agent interface {
	Memory() int64
	Running(ctx context.Context) ([]node.Running, error)
	EngineInfo() runtime.Info
}

// Config is what a [Sampler] needs; all but Peers and Admin is required.
type Config struct {
	Self    string
	DataDir string
	Client  kubernetes.Interface // reads Jobs
	Agent   Agent
	Volumes corelisters.PersistentVolumeLister
	// Store has a volume's files, nil if it is not open; walks: it has to walk them to tell their size.
	Store func(*corev1.PersistentVolume) (store volume.Store, walks bool)
	// Diagnosis is the daemon's settings, versions and log.
	Diagnosis func(context.Context) adminapi.Diagnosis
	Log       *slog.Logger
	// Peers and Admin are for the copy of another peer's usage.
	Peers func() []adminapi.PeerInfo
	Admin func(peer string) (*adminapi.Client, error)
}

// Sampler feeds Usage and Crashes, which the caller runs.
type Sampler struct {
	Usage   *history.Recorder
	Crashes *crashes.Store

	cfg    Config
	owners *history.Owners
}

// New returns a sampler with the crashes that are on the disk.
func New(cfg Config) *Sampler {
	s := &Sampler{cfg: cfg}
	s.owners = &history.Owners{Job: func(ctx context.Context, namespace, name string) (metav1.Object, error) {
		return cfg.Client.BatchV1().Jobs(namespace).Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
	}}
	s.Usage = history.New(history.Config{
		Peer: cfg.Self, Read: s.read, Volumes: s.volumes, Neighbour: s.neighbour, Fetch: s.fetch, Log: cfg.Log,
	})
	s.Crashes = crashes.Open(filepath.Join(cfg.DataDir, "crashes"), cfg.Log)
	return s
}

// Admin is what the admin API answers of the past.
func (s *Sampler) Admin() adminapi.History {
	return adminapi.History{
		Usage: s.Usage.Tracks, Sum: func(q adminapi.UsageQuery) adminapi.UsageSum { return history.NewSum(q) },
		Crashes: s.Crashes.List,
		Diagnosis: func(ctx context.Context) adminapi.Diagnosis {
			d, engine := s.cfg.Diagnosis(ctx), s.cfg.Agent.EngineInfo()
			d.Versions["podman"], d.Versions["oci-runtime"] = engine.Version, engine.OCIRuntime
			return d
		},
	}
}

// neighbour is the next peer that runs pods, in a ring. A dead one keeps its place, so that its copy is not pushed out.
func (s *Sampler) neighbour() string {
	if s.cfg.Peers == nil {
		return ""
	}
	ring := slices.DeleteFunc(s.cfg.Peers(), func(p adminapi.PeerInfo) bool { return p.Witness })
	slices.SortFunc(ring, func(a, b adminapi.PeerInfo) int { return cmp.Compare(a.Name, b.Name) })
	for i, p := range ring {
		if next := ring[(i+1)%len(ring)]; p.Self && !next.Self && next.State == adminapi.Alive {
			return next.Name
		}
	}
	return ""
}

func (s *Sampler) fetch(ctx context.Context, peer string, since, back time.Duration) ([]adminapi.Track, error) {
	client, err := s.cfg.Admin(peer)
	if err != nil {
		return nil, err
	}
	return client.Samples(ctx, since, back)
}

// read implements history.Config.
func (s *Sampler) read(ctx context.Context) (history.Reading, error) {
	machine, err := usage.Machine("/proc")
	if err != nil {
		return history.Reading{}, err
	}
	out := history.Reading{
		CPU: machine.CPU, Cores: goruntime.NumCPU(),
		Memory: history.Level{Used: machine.Memory, Capacity: s.cfg.Agent.Memory()},
	}
	if out.Disk, err = diskLevel(s.cfg.DataDir); err != nil {
		return out, err
	}
	running, err := s.cfg.Agent.Running(ctx)
	for _, c := range running {
		out.Containers = append(out.Containers, history.Container{
			ID: c.ID, Workload: s.owners.Of(ctx, c.Pod), CPU: c.CPU, Memory: c.Memory, Adopted: c.Adopted,
		})
	}
	return out, err
}

// diskLevel is that of the file system with a directory. What only root may use counts as used, as for eviction.
func diskLevel(dir string) (history.Level, error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return history.Level{}, fmt.Errorf("look at the disk of %s: %w", dir, err)
	}
	return history.Level{Used: int64(disk.Blocks-disk.Bavail) * int64(disk.Bsize),
		Capacity: int64(disk.Blocks) * int64(disk.Bsize)}, nil
}

// volumes implements history.Config.
func (s *Sampler) volumes() (out []history.Volume) {
	all, err := s.cfg.Volumes.List(labels.Everything())
	if err != nil {
		s.cfg.Log.Error("volumes are not readable", "err", err)
	}
	for _, pv := range all {
		name, claim := volume.Name(pv), pv.Spec.ClaimRef
		if name == "" || claim == nil || pv.Status.Phase != "Bound" || volume.Home(pv) != s.cfg.Self {
			continue
		}
		store, walks := s.cfg.Store(pv)
		meter, ok := store.(volume.Meter)
		if !ok || pv.Annotations[volume.MadeAnnotation] == "" {
			continue // it has no files yet
		}
		v := history.Volume{Name: name, Namespace: claim.Namespace, Claim: claim.Name, Capacity: volume.Size(pv)}
		v.Used = func() (int64, error) { return meter.Used(name) }
		if walks {
			v.Filled = func() (int64, error) { return filled(store, name) }
		}
		out = append(out, v)
	}
	return out
}

// filled is how many bytes the file system with a volume holds.
func filled(store volume.Store, name string) (int64, error) {
	path, err := store.Path(name)
	if err != nil {
		return 0, err
	}
	level, err := diskLevel(path)
	return level.Used, err
}

// Crashed implements node.Config.
func (s *Sampler) Crashed(ctx context.Context, c node.Crash) {
	const idLength = 12 // as Podman prints it
	w := s.owners.Of(ctx, c.Pod)
	crash := adminapi.Crash{
		ID: c.ID[:min(len(c.ID), idLength)], Peer: s.cfg.Self, Namespace: w.Namespace, Kind: w.Kind, Workload: w.Name,
		Pod: c.Pod.Name, Container: c.Name, Image: c.Image, ExitCode: c.ExitCode, Reason: c.Reason, Message: c.Message,
		Started: c.Started, Time: c.Stopped, Log: c.Log,
	}
	if c.LogErr != nil {
		crash.LogError = c.LogErr.Error()
	}
	s.Crashes.Add(crash)
}
