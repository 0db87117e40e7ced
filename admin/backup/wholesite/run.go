package wholesite

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/control/rebalance/request"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

const (
	// readyTime is how long a peer that has started may take to be Ready: a slow board tries a pod first.
	readyTime = 10 * time.Minute
	// attachTime is for one folder, whose volume is mounted and not copied, unless its project is down.
	attachTime = 10 * time.Minute
	pollTime   = 200 * time.Millisecond
)

// Peer is this machine's, which runs. All fields are required.
type Peer struct {
	Name  string
	API   kubernetes.Interface
	Pools func(context.Context) ([]inventory.Pool, error)
	// Engine is asked once the peer is Ready.
	Engine func(context.Context) (restore.Engine, error)
	// Filler returns one that fills each PersistentVolume on the peer that on names; "": where its pod waits.
	Filler func(on func(volume string) string) restore.Filler
}

// Run fills the volumes, loads the images, and attaches the live folders. It does what it can, and returns all failures.
func (p *Plan) Run(ctx context.Context, peer Peer) error {
	if err := peer.awaitReady(ctx); err != nil {
		return err
	}
	if err := request.Spread(ctx, peer.API, peer.Name, p.Nodes); err != nil {
		return err
	}
	failed := p.fill(ctx, peer)
	for _, one := range p.projects {
		var unattached error
		for _, f := range one.Folders {
			if ctx.Err() != nil {
				return errors.Join(failed, context.Cause(ctx))
			} else if err := p.attach(ctx, peer, f); err != nil {
				unattached = errors.Join(unattached, fmt.Errorf("attach the live folder %s: %w", f.Path, err))
			}
		}
		if failed = errors.Join(failed, unattached); unattached == nil && one.whole && one.Peer != peer.Name {
			failed = errors.Join(failed, one.Rehome(ctx, peer.API, peer.Name))
		}
	}
	return failed
}

func (peer Peer) awaitReady(ctx context.Context) error {
	var why error
	err := wait.PollUntilContextTimeout(ctx, pollTime, readyTime, true, func(ctx context.Context) (bool, error) {
		why = peer.ready(ctx)
		return why == nil, nil
	})
	if err != nil {
		return fmt.Errorf("wait until %s is Ready: %w", peer.Name, errors.Join(why, err))
	}
	return nil
}

// ready is an error also while the Node of a lost machine says Ready: it would get the volumes of its pods.
func (peer Peer) ready(ctx context.Context) error {
	if _, err := claims.ReadyNode(ctx, peer.API, peer.Name); err != nil {
		return err
	}
	pools, err := peer.Pools(ctx)
	if err != nil {
		return err
	}
	nodes, err := peer.API.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, node := range nodes.Items {
		if claims.Ready(&node) && !slices.ContainsFunc(pools, func(p inventory.Pool) bool { return p.Peer == node.Name && p.Name != "" }) {
			return fmt.Errorf("%s does not tell of its disks: `rookery pools` says why", node.Name)
		}
	}
	return nil
}

func (p *Plan) fill(ctx context.Context, peer Peer) error {
	live, err := peer.API.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}
	waiting := p.waiting(live.Items)
	unpooled := p.addPools(ctx, peer, waiting)
	pools, err := peer.Pools(ctx)
	if err != nil {
		return fmt.Errorf("ask the peers for their room: %w", err)
	}
	engine, err := peer.Engine(ctx)
	if err != nil {
		return fmt.Errorf("ask %s for its images: %w", peer.Name, err)
	}
	on, tooLarge := place(waiting, pools, peer.Name)
	targets := map[string]restore.Target{}
	for _, w := range waiting {
		if _, placed := on[w.Name]; placed {
			targets[w.Name] = restore.Target{Volume: w.Name, Claim: w.Shown()}
		}
	}
	filler := peer.Filler(func(volume string) string { return on[volume] })
	filler.Engine = &engine
	return errors.Join(unpooled, filler.Targets(ctx, targets), tooLarge)
}

// addPools gives the volume of a live folder the pool on that folder's disk, if it had one, as `compose up` does.
func (p *Plan) addPools(ctx context.Context, peer Peer, all []waiting) (failed error) {
	for _, f := range p.folders() {
		i := slices.IndexFunc(all, func(w waiting) bool { return w.Name == f.Volume })
		if i < 0 || all[i].preferred == "" {
			continue
		}
		path, err := p.resolved(f.Path)
		var pool folder.Pool
		if err == nil {
			pool, err = p.addPool(ctx, path)
		}
		if err == nil && pool.Name != "" && pool.Name != all[i].preferred {
			all[i].preferred = pool.Name
			_, err = peer.API.CoreV1().PersistentVolumes().Patch(ctx, f.Volume, types.MergePatchType,
				annotation(volume.PreferredPoolAnnotation, pool.Name), metav1.PatchOptions{})
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("add a pool on the disk of %s: %w", f.Path, err))
		}
	}
	return failed
}

// addPool returns the pool on the disk of a path, and adds it if it is new.
func (p *Plan) addPool(ctx context.Context, path string) (folder.Pool, error) {
	machine := folder.Machine(p.dataDir)
	pool, err := machine.Pool(ctx, folder.PoolRequest{Path: path})
	if err != nil || !pool.New {
		return pool, err
	}
	if _, err := os.Lstat(pool.Dir); errors.Is(err, fs.ErrNotExist) && p.createsPool != nil { // else it has earlier data
		if err := p.createsPool(pool.Dir); err != nil {
			return pool, err
		}
	}
	return machine.Pool(ctx, folder.PoolRequest{Path: path, Add: true})
}

func annotation(key, value string) []byte {
	return fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, key, value)
}

// attach makes a path its claim's folder. That of a project that is down gets the files, and stays an ordinary one.
func (p *Plan) attach(ctx context.Context, peer Peer, f projectdir.Folder) error {
	all := peer.API.CoreV1().PersistentVolumeClaims(f.Namespace)
	pv, err := peer.API.CoreV1().PersistentVolumes().Get(ctx, f.Volume, metav1.GetOptions{})
	if err != nil {
		return err
	} else if pv.Annotations[volume.AwaitsAnnotation] != "" {
		return errors.New("its volume does not have its files yet")
	}
	if f.Path, err = p.resolved(f.Path); err != nil {
		return err
	}
	if err := folder.Machine(p.dataDir).Register(ctx, f.Entry); err != nil { // the volume's files count
		return err
	}
	asked := folder.NewRequest(folder.Released)
	if f.InUse {
		asked = folder.NewRequest(folder.Attached)
	}
	if _, err := all.Patch(ctx, f.Claim, types.MergePatchType, annotation(folder.RequestAnnotation, string(asked)), metav1.PatchOptions{}); err != nil {
		return err
	}
	var status folder.Status
	err = wait.PollUntilContextTimeout(ctx, pollTime, attachTime, true, func(ctx context.Context) (bool, error) {
		claim, err := all.Get(ctx, f.Claim, metav1.GetOptions{})
		if err == nil {
			status = folder.StatusOf(claim)
		}
		return status.Answers == asked, err
	})
	if err == nil && status.Error != "" {
		err = errors.New(status.Error)
	}
	return err
}
