package peer

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/peer/admin"
)

// AllVolumes stands for every claim in [VolumesOf].
const AllVolumes = "all"

// VolumesOf are the volumes of claims (NAMESPACE/NAME), for a backup. It is an error if a claim has none.
func VolumesOf(claims []string, all []admin.Volume) (out []backup.Volume, err error) {
	for _, claim := range claims {
		found := claim == AllVolumes
		for _, v := range all {
			if v.Claim == "" || claim != AllVolumes && claim != v.Claim {
				continue
			}
			found = true
			if !slices.ContainsFunc(out, func(o backup.Volume) bool { return o.Name == v.Name }) {
				out = append(out, backup.Volume{Name: v.Name, Claim: v.Claim, Size: v.Bytes})
			}
		}
		switch {
		case !found && !strings.Contains(claim, "/"):
			return nil, fmt.Errorf("%q is no claim: write NAMESPACE/NAME, such as default/%s", claim, claim)
		case !found:
			return nil, fmt.Errorf("claim %s has no volume of this cluster's own: `rookery volumes` lists them", claim)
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
	doomed := pv.DeletionTimestamp != nil || pv.Spec.PersistentVolumeReclaimPolicy == v1.PersistentVolumeReclaimDelete
	return doomed && pv.Status.Phase == v1.VolumeReleased, nil
}

// withVolumes has the files of all volumes be read when a backup is written.
func (p *Peer) withVolumes(ctx context.Context, b *backup.Backup) error {
	all, err := p.survey().Volumes(ctx)
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}
	b.Files = func(v backup.Volume) (io.ReadCloser, error) { return p.volumeArchive(ctx, v.Name) }
	b.Deleted = func(v backup.Volume) (bool, error) { return VolumeDeleted(ctx, p.volumes.client, v.Name) }
	b.Volumes, err = VolumesOf([]string{AllVolumes}, all)
	return err
}

// volumeArchive opens a tar archive of a volume's files, whichever peer has them.
func (p *Peer) volumeArchive(ctx context.Context, name string) (io.ReadCloser, error) {
	home, err := p.homeOf(ctx, name)
	if err != nil {
		return nil, err
	}
	if home != p.id.Name() {
		base, transport, err := p.agentOf(ctx, home)
		if err != nil {
			return nil, err
		}
		return (&admin.Client{Base: base.String(), HTTP: &http.Client{Transport: transport}}).ReadVolume(ctx, name)
	}
	r, w := io.Pipe()
	go func() { w.CloseWithError(p.readVolume(ctx, name, w)) }()
	return r, nil
}
