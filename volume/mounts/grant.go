package mounts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

var (
	errForeign = errors.New("its data is not in a volume of this cluster's own: mount it from where it is")
	errLease   = errors.New("its peer has no fencing lease: `rookery status` says why")
)

// admission is how long a session waits for the lease and the files. Then its client hears why, and asks again.
const admission = 5 * time.Second

// grant is what a session has of a volume.
type grant struct {
	dir      string
	epoch    int
	readOnly bool
	server   net.Conn // to the process that has the files

	fenced func() error   // why another peer may have the volume by now
	yields func() error   // why the session is in the way
	undo   []func() error // in the order of acquisition

	isolated func() bool // whether this peer has paused its pods early; nil: the volume needs no lease
}

// opener fills a grant, which is to be released after an error too.
type opener func(context.Context, *v1.PersistentVolume, *grant) error

func (g *grant) release() (err error) {
	for _, undo := range slices.Backward(g.undo) {
		err = errors.Join(err, undo())
	}
	return err
}

func (s *Server) findClaim(ctx context.Context, namespace, name string) (*v1.PersistentVolume, error) {
	claim, err := s.cfg.Client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	if claim.Spec.VolumeName == "" {
		return nil, fmt.Errorf("claim %s has no volume yet", alias.InProject(claim))
	}
	pv, err := s.cfg.Client.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
	switch {
	case err != nil:
		return nil, err
	case volume.Home(pv) == "":
		return nil, errForeign
	case pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID != claim.UID:
		return nil, fmt.Errorf("claim %s is not bound to volume %s", alias.InProject(claim), pv.Name)
	}
	return pv, nil
}

func (s *Server) findSnapshot(ctx context.Context, namespace, name string) (*v1.PersistentVolume, error) {
	api := s.cfg.Snapshots.SnapshotV1()
	snapshot, err := api.VolumeSnapshots(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	status := snapshot.Status
	if status == nil || status.BoundVolumeSnapshotContentName == nil || status.ReadyToUse == nil || !*status.ReadyToUse {
		return nil, fmt.Errorf("the snapshot is not ready: see `rookery -n %s describe volumesnapshot %s`", namespace, name)
	}
	content, err := api.VolumeSnapshotContents().Get(ctx, *status.BoundVolumeSnapshotContentName, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	pv := volume.OfContent(content)
	if pv == nil {
		return nil, errForeign
	}
	// A snapshot keeps its home for ten minutes after that has died. A copy is read meanwhile.
	peers, holders := s.cfg.Peers(), append([]string{volume.Home(pv)}, volume.Copies(pv)...)
	if i := slices.IndexFunc(holders, func(peer string) bool { return peers[peer].Alive }); i > 0 {
		pv.Annotations[volume.HomeAnnotation] = holders[i]
	}
	return pv, nil
}

func (s *Server) openSnapshot(ctx context.Context, pv *v1.PersistentVolume, g *grant) error {
	g.fenced, g.yields = func() error { return nil }, func() error { return s.cfg.Copier.Mountable(volume.Name(pv)) }
	dir, done, err := s.cfg.Files.Snapshot(ctx, volume.Name(pv))
	if err == nil {
		g.dir, g.readOnly, g.undo = dir, true, append(g.undo, done)
	}
	return err
}

func (s *Server) openClaim(ctx context.Context, pv *v1.PersistentVolume, g *grant) error {
	ctx, cancel := context.WithTimeout(ctx, admission)
	defer cancel()
	g.yields = func() error { return s.yields(pv) }
	if err := g.yields(); err != nil {
		return err
	}
	// The lease comes first: with it this peer knows what was decided while it had none.
	if err := s.lease(ctx, pv.Spec.ClaimRef, g); err != nil {
		return err
	}
	release, err := s.cfg.Files.Use(pv)
	if err != nil {
		return err
	}
	g.undo = append(g.undo, func() error { release(); return nil })
	if volume.Kind(pv) != volume.KindReplicated {
		dir, err := s.cfg.Files.Open(ctx, pv)
		g.dir = dir
		return err
	}
	dir, epoch, done, err := s.cfg.Copier.Mount(ctx, volume.Name(pv))
	if err != nil {
		return err
	}
	g.dir, g.epoch, g.undo = dir, epoch, append(g.undo, func() error { done(); return nil })
	return s.cfg.Files.Settle(dir)
}

func (s *Server) yields(pv *v1.PersistentVolume) error {
	ref := pv.Spec.ClaimRef
	if claim, err := s.cfg.Claims.PersistentVolumeClaims(ref.Namespace).Get(ref.Name); err != nil || claim.UID != ref.UID {
		return errors.New("its claim was deleted, or its peer is still starting")
	}
	pv, err := s.cfg.Volumes.Get(pv.Name)
	if err == nil {
		err = s.cfg.Files.Withheld(pv)
	}
	if err != nil {
		return err
	}
	if volume.Kind(pv) == volume.KindReplicated {
		done, err := s.cfg.Files.Use(pv)
		if err != nil { // it moves to another pool
			return lifecycle.ErrLeaving
		}
		done()
		return s.cfg.Copier.Mountable(volume.Name(pv))
	}
	return volume.Restoring(pv)
}

// lease waits for the lease, if a pod with the claim would need it.
func (s *Server) lease(ctx context.Context, claim *v1.ObjectReference, g *grant) error {
	pod, lease := s.podWith(claim.Namespace, claim.Name), s.cfg.Lease()
	needed := lease.Applies(pod)
	if needed {
		s.leased.Add(1)
		g.undo = append(g.undo, func() error { s.leased.Add(-1); return nil })
		g.isolated = lease.Isolated
		lease.Wanted()
	}
	turn, held := lease.Held()
	for ; needed && !held; turn, held = lease.Held() {
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return errLease
		}
	}
	g.fenced = func() error {
		if now, held := lease.Held(); needed && (!held || now != turn) || !needed && lease.Applies(pod) {
			return errLease
		}
		return nil
	}
	return nil
}

// start runs the process that has the files. It does nothing unasked, and ends with its socket.
func (s *Server) start(g *grant) error {
	program, err := s.cfg.Program()
	if err != nil {
		return err
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id") // a power loss takes writes back too
	if err != nil {
		return err
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "mount"), os.NewFile(uintptr(pair[1]), "mount")
	defer ours.Close()
	defer theirs.Close()
	mode, said := "rw", new(strings.Builder)
	if g.readOnly {
		mode = "ro"
	}
	cmd := exec.Command(program, "serve", g.dir, fmt.Sprintf("%.36s/%d", boot, g.epoch), mode)
	cmd.Stdin, cmd.Stderr, cmd.Env = theirs, said, []string{}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the file server: %w", err)
	}
	g.undo = append(g.undo, func() error {
		if err := cmd.Wait(); err != nil {
			return fmt.Errorf("the file server has failed: %w: %s", err, said)
		}
		return nil
	})
	if g.server, err = net.FileConn(ours); err != nil {
		return err
	}
	g.undo = append(g.undo, func() error {
		time.AfterFunc(grace, func() { _ = cmd.Process.Kill() }) // as a rule it has ended by then
		return g.server.Close()
	})
	return nil
}
