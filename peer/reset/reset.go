// Package reset makes a machine what it was before it became a peer: without the cluster's pods, their network, and
// the data directory; or all of it but the data directory.
package reset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/node/podlogs"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume/bindmount"
	"github.com/rundigitalplatform/rookery/volume/freezeorder"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// Config says where the peer was. Its daemon does not run.
type Config struct {
	DataDir string
	Logs    podlogs.Dir     // what its pods have printed
	Engine  runtime.Runtime // that runs its pods; nil: it was a witness, which has none, and no network for them
	Grace   time.Duration   // how long a pod may take to end
	Log     *slog.Logger
	// Mount finds the program for mounts, and Out is the user. Both may be nil without live folders.
	Mount func() (path string, err error)
	Out   io.Writer
	// DiscardSnapshots lets a folder that has no room for a copy be released at the cost of its volume's snapshots.
	DiscardSnapshots bool
	// DeletePools are the directories of the pools that [Run] deletes. The others stay.
	DeletePools []string
}

// Run ends the pods, takes their network away, and deletes the data directory last: until then it can be called again.
// Images stay. It refuses if somebody else has mounted something in the data directory, whose files would be deleted.
func Run(ctx context.Context, cfg Config) error {
	dir, err := cfg.dir()
	if err != nil {
		return err
	}
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return fmt.Errorf("look at what is mounted: %w", err)
	}
	_, others := sort(dir, mounts)
	if len(others) > 0 {
		return fmt.Errorf("%s is mounted in the data directory, and its files would be deleted; unmount it first", strings.Join(others, ", "))
	}
	if err := EndPods(ctx, cfg); err != nil {
		return err
	}
	if err := ReleaseFolders(ctx, cfg); err != nil {
		return err
	}
	if mounts, err = mountinfo.GetMounts(nil); err != nil {
		return fmt.Errorf("look at what is mounted: %w", err)
	}
	if own, others := sort(dir, mounts); len(own)+len(others) > 0 { // it would be deleted
		return fmt.Errorf("still mounted: %s", strings.Join(append(own, others...), ", "))
	}
	if err := btrfs.Clean(replicated(dir)); err != nil {
		return fmt.Errorf("delete volumes: %w", err)
	}
	if err := cfg.leavePools(dir, mounts); err != nil {
		return err
	}
	// Not recursively, since users' data is mounted there.
	run := folder.Machine(cfg.DataDir).RunDir()
	left, _ := filepath.Glob(filepath.Join(run, "*"))
	for _, path := range append(left, run) {
		if err := os.Remove(path); err != nil && !errors.Is(err, unix.ENOENT) {
			cfg.Log.Warn("this stays until the next boot", "err", err)
		}
	}
	if err := empty(dir); err != nil || dir != filepath.Clean(cfg.DataDir) { // where a link leads to is the user's
		return err
	}
	if err := os.Remove(dir); err != nil && !errors.Is(err, unix.EBUSY) { // a disk of its own stays
		return err
	}
	return nil
}

// EndPods ends the pods, and takes away their network and what is mounted for them. A daemon that is started later has them
// again. Idempotent.
func EndPods(ctx context.Context, cfg Config) error {
	dir, err := cfg.dir()
	if err != nil {
		return err
	}
	if cfg.Engine != nil {
		if err := (fence.System{Dir: fence.Dir(cfg.DataDir)}).Unpause(); err != nil {
			return fmt.Errorf("end the pause of fenced pods: %w", err)
		}
		if err := endPods(ctx, cfg); err != nil {
			return err
		}
		if err := os.RemoveAll(fence.Dir(cfg.DataDir)); err != nil { // without an order the guard ends
			return err
		}
		if err := network.Clean(ctx, filepath.Join(dir, "network"), cfg.Log); err != nil {
			return fmt.Errorf("take the pod network away: %w", err)
		}
	}
	return errors.Join(unmount(dir), cfg.endJournals(ctx), pools.Unmount(filepath.Join(dir, "volumes")))
}

// endJournals ends the mounts of synchronous volumes, but for those that a live folder still has.
func (cfg Config) endJournals(ctx context.Context) error {
	run := folder.Machine(cfg.DataDir).RunDir()
	anchors, err := bindmount.List(run)
	if err != nil {
		return err
	}
	bound := func(path string) bool {
		return slices.ContainsFunc(anchors, func(a *bindmount.Anchor) bool { return a.Journal == path })
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := (gate.Process{Dir: gate.DirIn(run)}).End(ctx, bound); err != nil {
		return fmt.Errorf("end the journals of synchronous volumes: %w", err)
	}
	return nil
}

// dir is the data directory as the kernel names it where it says what is mounted there.
func (cfg Config) dir() (string, error) {
	dir, err := filepath.EvalSymlinks(cfg.DataDir)
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return "", fmt.Errorf("find the data directory: %w", err)
	}
	return dir, nil
}

// endPods stops the peer's pods, all at the same time, and removes them with their logs and kept layers.
func endPods(ctx context.Context, cfg Config) error {
	pods, err := cfg.Engine.List(ctx, nil)
	if err != nil {
		return fmt.Errorf("list the pods: %w", err)
	}
	g, ctx := errgroup.WithContext(ctx)
	if layers, has := cfg.Engine.(runtime.Layers); has {
		g.Go(func() error {
			holders, err := layers.Holders(ctx)
			for _, c := range holders {
				err = errors.Join(err, layers.RemoveContainer(ctx, c.ID))
			}
			return err
		})
	}
	for _, pod := range pods {
		g.Go(func() error {
			stops, all := errgroup.WithContext(ctx)
			for _, c := range pod.Containers {
				stops.Go(func() error { return cfg.Engine.StopContainer(all, c.ID, cfg.Grace) })
			}
			if err := stops.Wait(); err != nil {
				return fmt.Errorf("stop pod %s: %w", pod.Name, err)
			}
			if err := cfg.Engine.RemoveSandbox(ctx, pod.ID); err != nil {
				return fmt.Errorf("remove pod %s: %w", pod.Name, err)
			}
			return cfg.Logs.Remove(types.UID(pod.Labels[spec.LabelPodUID]))
		})
	}
	return g.Wait()
}

func replicated(dataDir string) string { return filepath.Join(dataDir, "volumes", "replicated") }

// sort tells the peer's own mounts in the data directory, innermost first, from those of others. The directory itself
// may be a disk of its own.
func sort(dataDir string, mounts []*mountinfo.Info) (own, others []string) {
	pool := filepath.Join(replicated(dataDir), "pool")
	for _, m := range mounts {
		switch at := m.Mountpoint; {
		case !strings.HasPrefix(at, dataDir+"/"):
		case strings.HasPrefix(at, filepath.Join(dataDir, "pods")+"/"), at == pool, at == filepath.Join(pool, freezeorder.Anchor):
			own = append(own, at)
		default:
			others = append(others, at)
		}
	}
	slices.Reverse(own)
	return own, others
}

// unmount takes away what the peer has mounted.
func unmount(dataDir string) error {
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return fmt.Errorf("look at what is mounted: %w", err)
	}
	own, _ := sort(dataDir, mounts)
	for _, at := range own {
		// Below a bind mount, a mount and its propagated twin have one path, and go together.
		err := unix.Unmount(at, unix.UMOUNT_NOFOLLOW)
		if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("unmount %s: %w; `fuser -vm %s` shows who uses it", at, err, at)
		}
	}
	return nil
}

// empty deletes what is in a directory.
func empty(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}
