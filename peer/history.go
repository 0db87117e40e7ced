package peer

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	goruntime "runtime"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/usage"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/crashes"
	"github.com/rundigitalplatform/rookery/peer/history"
	"github.com/rundigitalplatform/rookery/volume"
)

// past connects the agent and the volumes with what remembers their usage and crashes.
type past struct {
	peer    *Peer
	log     *slog.Logger
	owners  *history.Owners
	usage   *history.Recorder
	crashes *crashes.Store
}

func (p *Peer) newPast() (*past, error) {
	client, err := kubernetes.NewForConfig(p.api.ClientConfig("system:rookery-history", "system:masters"))
	if err != nil {
		return nil, fmt.Errorf("make client for the history: %w", err)
	}
	h := &past{peer: p, log: p.log.With("component", "history")}
	h.owners = &history.Owners{Job: func(ctx context.Context, namespace, name string) (metav1.Object, error) {
		return client.BatchV1().Jobs(namespace).Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
	}}
	h.usage = history.New(history.Config{Peer: p.id.Name(), Read: h.read, Volumes: h.volumes, Log: h.log})
	h.crashes = crashes.Open(filepath.Join(p.cfg.DataDir, "crashes"), h.log)
	return h, nil
}

func (h *past) admin() admin.History {
	return admin.History{
		Usage: h.usage.Tracks, Sum: func(q admin.UsageQuery) admin.UsageSum { return history.NewSum(q) }, Crashes: h.crashes.List,
		Diagnosis: func(ctx context.Context) admin.Diagnosis {
			d, engine := h.peer.cfg.Diagnosis(ctx), h.peer.agent.EngineInfo()
			d.Versions["podman"], d.Versions["oci-runtime"] = engine.Version, engine.OCIRuntime
			return d
		},
	}
}

// read implements history.Config.
func (h *past) read(ctx context.Context) (history.Reading, error) {
	machine, err := usage.Machine("/proc")
	if err != nil {
		return history.Reading{}, err
	}
	out := history.Reading{CPU: machine.CPU, Cores: goruntime.NumCPU(), Memory: history.Level{Used: machine.Memory, Capacity: h.peer.agent.Memory()}}
	if out.Disk, err = diskLevel(h.peer.cfg.DataDir); err != nil {
		return out, err
	}
	running, err := h.peer.agent.Running(ctx)
	for _, c := range running {
		out.Containers = append(out.Containers, history.Container{
			ID: c.ID, Workload: h.owners.Of(ctx, c.Pod), CPU: c.CPU, Memory: c.Memory, Adopted: c.Adopted,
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
	return history.Level{Used: int64(disk.Blocks-disk.Bavail) * int64(disk.Bsize), Capacity: int64(disk.Blocks) * int64(disk.Bsize)}, nil
}

// volumes implements history.Config.
func (h *past) volumes() (out []history.Volume) {
	p := h.peer
	all, err := p.api.Informers().Core().V1().PersistentVolumes().Lister().List(labels.Everything())
	if err != nil {
		h.log.Error("volumes are not readable", "err", err)
	}
	for _, pv := range all {
		name, claim := volume.Name(pv), pv.Spec.ClaimRef
		if name == "" || claim == nil || pv.Status.Phase != "Bound" || volume.Home(pv) != p.id.Name() {
			continue
		}
		store, walks := volume.Store(p.volumes.local), true
		if volume.Kind(pv) == volume.KindReplicated {
			store, walks = p.volumes.copier.Opened()
		}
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

// crashed implements node.Config.
func (h *past) crashed(ctx context.Context, c node.Crash) {
	const idLength = 12 // as Podman prints it
	w := h.owners.Of(ctx, c.Pod)
	crash := admin.Crash{
		ID: c.ID[:min(len(c.ID), idLength)], Peer: h.peer.id.Name(), Namespace: w.Namespace, Kind: w.Kind, Workload: w.Name,
		Pod: c.Pod.Name, Container: c.Name, Image: c.Image, ExitCode: c.ExitCode, Reason: c.Reason, Message: c.Message,
		Started: c.Started, Time: c.Stopped, Log: c.Log,
	}
	if c.LogErr != nil {
		crash.LogError = c.LogErr.Error()
	}
	h.crashes.Add(crash)
}
