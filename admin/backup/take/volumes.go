package take

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/session"
)

// Volumes are the cluster's own PersistentVolumes, on whichever peer.
type Volumes interface {
	// List returns them all; Claim is empty where there is none.
	List(ctx context.Context) ([]backup.Volume, error)
	// Archive opens a tar archive of a volume's files. The caller closes it.
	Archive(ctx context.Context, name string) (io.ReadCloser, error)
	// Deleted is [VolumeDeleted].
	Deleted(ctx context.Context, name string) (bool, error)
}

// AddVolumes has the files of all volumes, and the images, be read when b is written, which must be before ctx ends.
func (t *Taker) AddVolumes(ctx context.Context, b *backup.Backup) error {
	all, err := t.cfg.Volumes.List(ctx)
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}
	b.SaveImages()
	ctx = session.With(ctx, rand.Text())
	b.Files = func(v backup.Volume) (io.ReadCloser, error) { return t.cfg.Volumes.Archive(ctx, v.Name) }
	b.Deleted = func(v backup.Volume) (bool, error) { return t.cfg.Volumes.Deleted(ctx, v.Name) }
	b.Current = func() ([]backup.Volume, error) { return t.cfg.Volumes.List(ctx) }
	b.Volumes, err = VolumesOf([]string{AllVolumes}, all)
	return err
}

// AllVolumes stands for every claim in [VolumesOf].
const AllVolumes = "all"

// VolumesOf are the volumes of claims (NAMESPACE/NAME), for a backup. It is an error if a claim has none.
func VolumesOf(claims []string, all []backup.Volume) (out []backup.Volume, err error) {
	for _, claim := range claims {
		found := claim == AllVolumes
		for _, v := range all {
			if v.Claim == "" || claim != AllVolumes && claim != v.Claim {
				continue
			}
			found = true
			if !slices.ContainsFunc(out, func(o backup.Volume) bool { return o.Name == v.Name }) {
				out = append(out, v)
			}
		}
		switch {
		case !found && !strings.Contains(claim, "/"):
			return nil, fmt.Errorf("%q is not a claim: write NAMESPACE/NAME, such as default/%s", claim, claim)
		case !found:
			return nil, fmt.Errorf("claim %s has no volume that Rookery manages: `rookery volumes` lists them", claim)
		}
	}
	return out, nil
}

// VolumeDeleted tells whether a PersistentVolume is gone, or is going because its claim is gone.
func VolumeDeleted(ctx context.Context, client kubernetes.Interface, name string) (bool, error) {
	pv, err := client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return volume.Doomed(pv), nil
}
