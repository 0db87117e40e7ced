package mounts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	v1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/component-helpers/storage/ephemeral"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// Store is where this machine keeps the files of PersistentVolumes.
type Store interface {
	// Open returns where the files of a volume are, and brings them here first if they can be on any
	// machine. The error is [volume.ErrMissing] if they have to be here, and are not.
	Open(ctx context.Context, pv *v1.PersistentVolume) (string, error)
	// Outdated reports whether a path from Open no longer leads to the volume's files. It must not block.
	Outdated(volume, path string) bool
	// Moving announces that files are moved within a volume, which matters to a store that copies snapshots file by file.
	Moving() (done func())
}

// UseListers lets pods borrow the claims of other namespaces, which the API does not show to a node. Call it before Setup.
func (m *Manager) UseListers(claims corelisters.PersistentVolumeClaimLister, volumes corelisters.PersistentVolumeLister) {
	m.claims, m.volumes = claims, volumes
}

// bound returns the claim behind a pod's volume, and its PersistentVolume.
func (m *Manager) bound(pod *v1.Pod, v *v1.Volume, src spec.Sources) (*v1.PersistentVolumeClaim, *v1.PersistentVolume, error) {
	key := claimref.Borrowed(v)
	if key == "" {
		return src.PersistentVolume(pod.Namespace, volume.ClaimName(pod, v))
	}
	namespace, name := claimref.Of(pod, v)
	claim, err := m.borrowed(pod, v)
	if err != nil {
		return nil, nil, err
	}
	pv, err := m.volumes.Get(claim.Spec.VolumeName)
	if err != nil || claim.Status.Phase != v1.ClaimBound || volume.Kind(pv) != volume.KindReplicated {
		return nil, nil, fmt.Errorf("claim %s has no replicated volume: see `rookery -n %s describe pvc %s`",
			alias.Name(claim), namespace, name)
	}
	return claim, pv, nil
}

// Exclusive returns the pod's volumes whose claims have the access mode ReadWriteOncePod.
func (m *Manager) Exclusive(pod *v1.Pod, src spec.Sources) (all []*v1.Volume, _ error) {
	for _, v := range pod.Spec.Volumes {
		if _, name := claimref.Of(pod, &v); name == "" {
			continue
		}
		claim, _, err := m.bound(pod, &v, src)
		if err != nil {
			return nil, fmt.Errorf("volume %q: %w", v.Name, err)
		}
		if slices.Contains(claim.Spec.AccessModes, v1.ReadWriteOncePod) {
			all = append(all, &v)
		}
	}
	return all, nil
}

// claimed makes the PersistentVolume behind a claim ready.
func (m *Manager) claimed(ctx context.Context, pod *v1.Pod, v *v1.Volume, src spec.Sources) error {
	claim, pv, err := m.bound(pod, v, src)
	if err != nil {
		return err
	}
	if v.Ephemeral != nil {
		if err := ephemeral.VolumeIsForPod(pod, claim); err != nil {
			return err
		}
	}
	if pv.Spec.VolumeMode != nil && *pv.Spec.VolumeMode == v1.PersistentVolumeBlock {
		return fmt.Errorf("PersistentVolume %s has volumeMode Block, which is not supported; use Filesystem", pv.Name)
	}
	switch {
	case volume.Name(pv) != "":
		before, _ := os.Readlink(m.volumeDir(pod.UID, v.Name)) // empty: it has had none
		m.given.add(pod.UID, volume.Name(pv), before)
		path, err := m.store.Open(ctx, pv)
		m.given.add(pod.UID, volume.Name(pv), path)
		if err != nil && pv.Annotations[volume.MadeAnnotation] == "" {
			if errors.Is(err, volume.ErrMissing) {
				return fmt.Errorf("PersistentVolume %s is being provisioned", pv.Name)
			}
			return fmt.Errorf("PersistentVolume %s cannot be made yet: %w", pv.Name, err)
		}
		if errors.Is(err, volume.ErrMissing) {
			return fmt.Errorf("PersistentVolume %s has lost its files: %w. Bring them back there, or delete the claim to begin with an empty volume", pv.Name, err)
		}
		if err != nil {
			return err
		}
		return m.link(ctx, pod, v, path, true)
	case pv.Spec.HostPath != nil:
		if err := m.reachPath(ctx, pod, v, pv.Spec.HostPath.Path); err != nil {
			return err
		}
		if err := m.hostPath(pv.Spec.HostPath); err != nil {
			return err
		}
		return m.link(ctx, pod, v, pv.Spec.HostPath.Path, false)
	case pv.Spec.Local != nil:
		if err := m.reachPath(ctx, pod, v, pv.Spec.Local.Path); err != nil {
			return err
		}
		if _, err := os.Stat(pv.Spec.Local.Path); err != nil {
			return fmt.Errorf("PersistentVolume %s: %w: create it on this machine", pv.Name, err)
		}
		return m.link(ctx, pod, v, pv.Spec.Local.Path, true)
	case pv.Spec.NFS != nil, nas.Holds(pv):
		share, err := nas.Of(pv)
		if err != nil {
			return err
		}
		return m.share(ctx, pod, v, share)
	case pv.Spec.CSI != nil && nas.Instead(pv.Spec.CSI.Driver) != "":
		return fmt.Errorf("PersistentVolume %s has the driver %s, and Rookery runs no CSI drivers: create it again with %s",
			pv.Name, pv.Spec.CSI.Driver, nas.Instead(pv.Spec.CSI.Driver))
	}
	return fmt.Errorf("PersistentVolume %s is of a kind that is not supported; use a StorageClass of %s, hostPath, local or nfs", pv.Name, volume.Driver)
}

// link makes a path of this machine the pod's volume. own: it gets the pod's fsGroup and the SELinux label, once for each pod.
func (m *Manager) link(ctx context.Context, pod *v1.Pod, v *v1.Volume, path string, own bool) error {
	at := m.volumeDir(pod.UID, v.Name)
	have, _ := os.Readlink(at) // empty: it is not there yet
	if own {
		if err := m.withSource(pod, v, path, func(dir string) error { return m.own(ctx, pod, v, dir, have != path) }); err != nil {
			return err
		}
	}
	if have == path {
		return nil
	}
	if err := os.Remove(at); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("replace volume: %w", err)
	}
	return os.Symlink(path, at)
}

func (m *Manager) own(ctx context.Context, pod *v1.Pod, v *v1.Volume, dir string, first bool) error {
	if err := m.labelClaimed(ctx, pod, dir, first); err != nil {
		return err
	}
	if gid := fsGroup(pod); first && gid != nil && claimref.Borrowed(v) == "" { // a lender's files keep their group
		if err := giveTo(dir, int(*gid), pod.Spec.SecurityContext.FSGroupChangePolicy); err != nil {
			return fmt.Errorf("give the volume to fsGroup %d: %w", *gid, err)
		}
	}
	return nil
}

// source is where a volume's files are on this machine.
func (m *Manager) source(pod *v1.Pod, v *v1.Volume) string {
	at := m.volumeDir(pod.UID, v.Name)
	if path, err := os.Readlink(at); err == nil {
		return path
	}
	return at
}
