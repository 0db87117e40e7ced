package mounts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// UseSecrets says how the passwords of SMB shares are read. They are not among a pod's Sources, which are kept on disk
// and are all of the pod's namespace. Call it before Setup.
func (m *Manager) UseSecrets(read func(ctx context.Context, namespace, name string) (*v1.Secret, error)) {
	m.shares.Secrets = read
}

// WithholdShares has Setup fail with [nas.ErrWithheld] for a volume that is on a share, also by a path of this machine.
// Call it before Setup.
func (m *Manager) WithholdShares(withhold bool) { m.shares.Withhold = withhold }

// withheld is [nas.ErrWithheld] if shares are withheld, and a path of this machine leads to one.
func (m *Manager) withheld(path string) error {
	if !m.shares.Withhold {
		return nil
	}
	share, err := mountpoint.Share(path)
	if share != "" {
		return fmt.Errorf("%s leads to the share at %s: %w", path, share, nas.ErrWithheld)
	}
	return err
}

// ShareFaults reports the NFS and SMB shares of pods that hang or fail, and the mounts of the machine that pods wait for.
// It does not wait for them: what it finds, the next call reports.
func (m *Manager) ShareFaults(report func(share, what, do string)) {
	m.points.faults(report)
	for _, f := range m.shares.Faults() {
		report(f.Share, f.What, f.Do)
	}
}

// share mounts a server's directory as a pod's volume, unless it is.
func (m *Manager) share(ctx context.Context, pod *v1.Pod, v *v1.Volume, s nas.Share) error {
	return m.shares.Mount(ctx, s.ForGroup(fsGroup(pod)), m.volumeDir(pod.UID, v.Name), pod.Namespace+"/"+pod.Name)
}

// removeMountPoints removes a pod's empty volume directories. A mount helper that could not be killed may finish at any
// time. After this it has nowhere to mount, so that nothing which removes the pod's files can walk into its share.
func (m *Manager) removeMountPoints(uid types.UID) error {
	dir := filepath.Join(m.PodDir(uid), "volumes")
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read pod directory: %w", err)
	}
	for _, e := range entries {
		// Other errors are of what is no empty directory, and so no mount point of a share.
		if at := filepath.Join(dir, e.Name()); errors.Is(unix.Rmdir(at), unix.EBUSY) {
			return fmt.Errorf("unmount %s: still mounted", at)
		}
	}
	return nil
}
