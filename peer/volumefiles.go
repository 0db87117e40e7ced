package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/archive"
)

// fills are the volumes into which an archive is being unpacked: pods do not get them meanwhile.
type fills struct {
	mu     sync.Mutex
	claims map[string]bool // NAMESPACE/NAME
}

// begin has [fills.busy] say so until done is called. It is false if that is so already.
func (f *fills) begin(claim string) (done func(), ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.claims[claim] {
		return nil, false
	}
	if f.claims == nil {
		f.claims = map[string]bool{}
	}
	f.claims[claim] = true
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.claims, claim)
	}, true
}

func (f *fills) busy(claim string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.claims[claim]
}

// These are why nobody gets the files of a volume yet: it has a part of them at most.
var (
	errFilling = errors.New("an archive is being unpacked into the volume")
	errAwaits  = errors.New("its files are still in a backup: put them back with `rookery backup restore FILE --volumes`, " +
		"or run the restore of its namespace or claim again")
)

func claimOf(pv *v1.PersistentVolume) string {
	if ref := pv.Spec.ClaimRef; ref != nil {
		return ref.Namespace + "/" + ref.Name
	}
	return ""
}

// homeOf is the peer that has a volume's files.
func (p *Peer) homeOf(ctx context.Context, name string) (string, error) {
	pv, err := p.volumes.client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	if home := volume.Home(pv); home != "" {
		return home, nil
	}
	return "", fmt.Errorf("volume %s is not one of this cluster's own: read it where it is", name)
}

// readVolume writes an archive of a volume whose home this is: as it is at one moment if it is replicated, else file by file.
func (p *Peer) readVolume(ctx context.Context, name string, w io.Writer) (err error) {
	pv, err := p.api.Informers().Core().V1().PersistentVolumes().Lister().Get(name)
	if err != nil {
		return err
	}
	if p.volumes.fills.busy(claimOf(pv)) {
		return errFilling
	}
	if pv.Annotations[volume.AwaitsAnnotation] != "" {
		return errAwaits
	}
	if volume.Kind(pv) != volume.KindReplicated {
		path, err := p.volumes.local.Path(volume.Name(pv))
		if err != nil {
			return err
		}
		return archive.Write(ctx, w, path)
	}
	path, done, err := p.volumes.copier.Now(ctx, volume.Name(pv))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, done()) }()
	return archive.Write(ctx, w, path)
}

// fillVolume unpacks an archive into an empty volume whose home this is. It is whole then, or empty again.
func (p *Peer) fillVolume(ctx context.Context, name string, r io.Reader) error {
	pv, err := p.volumes.client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	done, ok := p.volumes.fills.begin(claimOf(pv))
	if !ok {
		return errors.New("another archive is being unpacked into it")
	}
	defer done()
	if pv.Annotations[volume.AwaitsAnnotation] != "" {
		return p.fillAwaiting(ctx, pv, r)
	}
	if ref := pv.Spec.ClaimRef; ref != nil {
		if pod := p.agent.User(ref.Namespace, ref.Name); pod != "" {
			return fmt.Errorf("pod %s uses the volume: scale its owner to 0 first", pod)
		}
	}
	path, err := p.volumes.open(ctx, pv)
	if err != nil {
		return err
	}
	there, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	if len(there) > 0 {
		return fmt.Errorf("the volume has files already (%s): use a new claim", there[0].Name())
	}
	return unpack(ctx, r, path)
}

// unpack makes files of a whole archive in an empty directory, which is empty again after an error.
func unpack(ctx context.Context, r io.Reader, dir string) error {
	err := archive.Read(ctx, r, dir)
	if errors.Is(err, syscall.EDQUOT) {
		err = fmt.Errorf("%w: the files do not fit the claim; raise its size, or import them into a larger one", err)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, r) // checksums may be behind the archive's end
	}
	if err != nil {
		return errors.Join(err, empty(dir))
	}
	return nil
}

func empty(dir string) error {
	there, err := os.ReadDir(dir)
	for _, e := range there {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}
