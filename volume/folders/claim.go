package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

func (m *Manager) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := m.cfg.Sync(ctx); err != nil {
		return fmt.Errorf("this peer has no quorum: %w", err)
	}
	return nil
}

// current reads a claim as the cluster has it; nil: there is none.
func (m *Manager) current(ctx context.Context, namespace, name string) (*v1.PersistentVolumeClaim, error) {
	if err := m.catchUp(ctx); err != nil {
		return nil, err
	}
	claim, err := m.cfg.Client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return claim, err
}

// change writes what edit makes of a claim, if that is anything new.
func (m *Manager) change(ctx context.Context, claim *v1.PersistentVolumeClaim, edit func(*v1.PersistentVolumeClaim)) error {
	claims, uid := m.cfg.Client.CoreV1().PersistentVolumeClaims(claim.Namespace), claim.UID
	for {
		next := claim.DeepCopy()
		if edit(next); claim.UID != uid || equality.Semantic.DeepEqual(next, claim) {
			return nil
		}
		_, err := claims.Update(ctx, next, metav1.UpdateOptions{})
		if !apierrors.IsConflict(err) {
			return err
		}
		if claim, err = m.current(ctx, claim.Namespace, claim.Name); claim == nil || err != nil {
			return err
		}
	}
}

// isForeign tells whether a claim's folder is another machine's.
func (m *Manager) isForeign(claim *v1.PersistentVolumeClaim) bool {
	return cmp.Or(folder.StatusOf(claim).Peer, m.cfg.Self) != m.cfg.Self
}

// isLent tells whether another project is up with a claim's folder. One whose namespace was deleted has not said otherwise.
func (m *Manager) isLent(claim *v1.PersistentVolumeClaim) bool {
	return slices.ContainsFunc(claimref.Borrowers(claim), func(namespace string) bool {
		_, exists, _ := m.namespaces.GetStore().GetByKey(namespace) // a cache has no errors
		return exists || !m.namespaces.HasSynced()
	})
}

// endLoans takes deleted namespaces off a claim's borrowers. A new one of that name would hold the folder, and inherit
// a loan of an earlier version.
func (m *Manager) endLoans(ctx context.Context, claim *v1.PersistentVolumeClaim) (failed error) {
	for _, name := range claimref.Borrowers(claim) {
		if _, cached, _ := m.namespaces.GetStore().GetByKey(name); cached { // a cache has no errors
			continue
		}
		var unread error
		_, err := m.cfg.Client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			err = m.change(ctx, claim, func(c *v1.PersistentVolumeClaim) { unread = claimref.Lend(c, name, nil) })
		}
		failed = errors.Join(failed, err, unread)
	}
	return failed
}

// setStatus has a claim say what a record does. answer may change the rest.
func (m *Manager) setStatus(claim *v1.PersistentVolumeClaim, r *record, answer func(*folder.Status)) {
	status := folder.StatusOf(claim)
	status.Peer, status.Path, status.State, status.Kept, status.Snapshot = m.cfg.Self, r.Path, r.state(), r.kept(), r.Snapshot
	status.Hidden = r.hiddenBytes()
	if status.Waiting, status.Moving = "", r.Move != ""; answer != nil {
		answer(&status)
	}
	status.Set(claim)
	if claim.DeletionTimestamp == nil && !slices.Contains(claim.Finalizers, folder.Finalizer) {
		claim.Finalizers = append(claim.Finalizers, folder.Finalizer)
	}
}

// link saves a record, and makes it its claim's folder. wins is [folder.Entry.Wins].
func (m *Manager) link(ctx context.Context, r *record, wins folder.Side) error {
	claim, err := m.current(ctx, r.Namespace, r.Claim)
	if err != nil || claim == nil {
		return cmp.Or(err, errNoClaim)
	}
	if claim.UID != r.UID || (m.isForeign(claim) || wins != "") && (r.File || r.Phase == ordinary) {
		r.forgetBase()
		pv, err := m.volumeOf(ctx, claim)
		if err != nil {
			return err
		}
		if claim.UID != r.UID {
			r.Move = ""
		}
		r.UID, r.Fresh = claim.UID, pv == nil && claim.Spec.DataSourceRef == nil || pv != nil && volume.AwaitsImport(pv)
		if r.Wins = wins; pv != nil {
			history := volume.RecordOf(pv, claim)
			r.Epoch, r.VolumeName = history.Epoch().Number, volume.Name(pv)
		}
		r.Base.Seeded = r.File && (r.Fresh || wins == folder.TheFolder)
	}
	r.Retired = r.Retired || m.isForeign(claim) && r.Phase == ordinary // if this fails, the user's path is left alone
	if err := cmp.Or(r.createMissing(), r.save()); err != nil {
		return err
	}
	if m.isForeign(claim) && folder.StatusOf(claim).Path == r.Path {
		if err := at(r, func(p place) error { return p.mark(m.cfg.Self) }); err != nil {
			return fmt.Errorf("mark its directory: %w", err)
		}
	}
	if err := m.change(ctx, claim, func(c *v1.PersistentVolumeClaim) { m.setStatus(c, r, nil) }); err != nil {
		return err
	}
	r.Retired = false
	return r.save()
}

// volumeOf is nil for a claim that has none yet.
func (m *Manager) volumeOf(ctx context.Context, claim *v1.PersistentVolumeClaim) (*v1.PersistentVolume, error) {
	if claim.Spec.VolumeName == "" {
		return nil, nil
	}
	return claims.VolumeOf(ctx, m.cfg.Client, claim)
}

// unlink takes a folder off a claim, unless another peer has taken that over.
func (m *Manager) unlink(ctx context.Context, claim *v1.PersistentVolumeClaim, peer string) error {
	return m.change(ctx, claim, func(c *v1.PersistentVolumeClaim) {
		if status := folder.StatusOf(c); cmp.Or(status.Peer, peer) == peer {
			folder.Status{Path: status.Path, State: folder.Orphaned}.Set(c)
			delete(c.Annotations, folder.RequestAnnotation)
			c.Finalizers = slices.DeleteFunc(c.Finalizers, func(name string) bool { return name == folder.Finalizer })
		}
	})
}

// unlinkOrphans frees the claims whose machine has left the cluster, and with own those that name this one although it
// has no record of them, as a restored claim may.
func (m *Manager) unlinkOrphans(ctx context.Context, own bool) (failed error) {
	m.registering.Lock()
	defer m.registering.Unlock()
	for _, obj := range m.claims.GetStore().List() {
		claim := obj.(*v1.PersistentVolumeClaim)
		peer := folder.StatusOf(claim).Peer
		if peer == "" || m.worker(key(claim.Namespace, claim.Name)) != nil {
			continue
		}
		if _, known, _ := m.nodes.GetStore().GetByKey(peer); !known || own && peer == m.cfg.Self { // a cache has no errors
			failed = errors.Join(failed, m.unlink(ctx, claim, peer))
		}
	}
	return failed
}

// users names a pod that has a folder's claim, and one that has the folder itself; "": there is none.
func (m *Manager) users(ctx context.Context, r *record) (ofClaim, ofPath string, _ error) {
	pods, err := m.cfg.Client.CoreV1().Pods("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", "", err
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		ended := pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed || podoptions.Lost(pod)
		if r.File { // `stop` waits for the containers, and not for their pod
			ended = ended || !slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool {
				return !podoptions.StateOf(pod, c.Name).Final
			})
		}
		if !ended && claimref.Uses(pod, r.Namespace, r.Claim) {
			ofClaim = pod.Namespace + "/" + pod.Name
		}
		if !r.File && pod.Spec.NodeName == m.cfg.Self && folder.Binds(pod, r.Path) {
			ofPath = pod.Namespace + "/" + pod.Name
		}
	}
	return ofClaim, ofPath, nil
}
