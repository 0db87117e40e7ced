package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// tend says which peers have each snapshot, and lets those go whose peer is no more.
func (s *snapshotter) tend(ctx context.Context, contents []*snapshotv1.VolumeSnapshotContent) error {
	nodes, err := s.nodes.List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list nodes: %w", err)
	}
	volumes, err := s.volumes.List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}
	steward, byName := &steward{env: s.env}, map[string]*snapshotv1.VolumeSnapshotContent{}
	var errs []error
	for _, content := range contents {
		r, ours := volume.RecordOfContent(content)
		switch {
		case !ours:
		case content.DeletionTimestamp == nil:
			steward.view.Records, byName[r.Name] = append(steward.view.Records, r), content
		default:
			if err := s.end(ctx, content.DeepCopy(), r.Primary(), nodes); err != nil && !stale(err) {
				errs = append(errs, fmt.Errorf("VolumeSnapshotContent %s: %w", content.Name, err))
			}
		}
	}
	steward.write = func(ctx context.Context, r lifecycle.Record) error {
		content := byName[r.Name].DeepCopy()
		volume.WriteContent(content, r)
		if _, err := s.api.SnapshotV1().VolumeSnapshotContents().Update(ctx, content, metav1.UpdateOptions{}); !stale(err) {
			return err
		}
		return nil
	}
	if steward.view.Peers = s.peers(nodes); steward.view.Peers != nil {
		steward.view.Records = volume.SortRecords(steward.view.Records)
		errs = append(errs, steward.run(ctx, func(v *lifecycle.View) []lifecycle.Action {
			return append(lifecycle.Lead(v), placeSnapshots(*v, volumes)...)
		}))
	}
	return errors.Join(errs...)
}

// placeSnapshots is [lifecycle.Place] for a view of snapshots, which go where their volumes are.
func placeSnapshots(v lifecycle.View, volumes []*corev1.PersistentVolume) []lifecycle.Action {
	v.Records = slices.Clone(v.Records)
	for _, pv := range volumes {
		if volume.Kind(pv) == volume.KindReplicated {
			v.Records = append(v.Records, volume.RecordOf(pv, nil))
		}
	}
	v.Records = volume.SortRecords(v.Records)
	return slices.DeleteFunc(lifecycle.Place(&v), func(a lifecycle.Action) bool {
		return a.Kind == lifecycle.Write && !a.Records[0].Frozen // the provisioner's
	})
}

// end takes the finalizers off a content that is being deleted, where nobody else does.
func (s *snapshotter) end(ctx context.Context, content *snapshotv1.VolumeSnapshotContent, home string, nodes []*corev1.Node) error {
	over := ""
	if slices.Contains(content.Finalizers, boundContent) {
		ref := content.Spec.VolumeSnapshotRef
		v, err := s.api.SnapshotV1().VolumeSnapshots(ref.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) || err == nil && v.UID == ref.UID {
			return err
		}
		over = boundContent
	} else if home == "" || !slices.ContainsFunc(nodes, func(n *corev1.Node) bool { return n.Name == home }) {
		over = volume.FilesFinalizer // it was never taken, or went with its machine
	}
	if !slices.Contains(content.Finalizers, over) {
		return nil
	}
	content.Finalizers = slices.DeleteFunc(content.Finalizers, func(f string) bool { return f == over })
	_, err := s.api.SnapshotV1().VolumeSnapshotContents().Update(ctx, content, metav1.UpdateOptions{})
	return err
}

// holder is a living peer that has a snapshot, if possible the best one, or its home; "": there is none. pv is its
// [volume.OfContent].
func (e *env) holder(ctx context.Context, pv *corev1.PersistentVolume, id, best string) string {
	members, all := e.cfg.Members.Snapshot(), append([]string{volume.Home(pv)}, volume.Copies(pv)...)
	if slices.Contains(all, best) {
		all = append([]string{best}, all...)
	}
	for _, peer := range all {
		if members[peer].Liveness != Alive || e.cfg.Copies == nil {
			continue
		}
		all, err := e.cfg.Copies.Snapshots(ctx, peer, volume.Name(pv))
		if err != nil {
			e.logger.Warn("a peer does not say which snapshots it has", "peer", peer, "err", err)
		}
		if slices.ContainsFunc(all, func(s volume.Snapshot) bool { return s.ID == id }) {
			return peer
		}
	}
	return ""
}
