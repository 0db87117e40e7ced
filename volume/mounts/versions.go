package mounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
)

// history carries out Versions. It asks the peer of each snapshot, so it runs on any.
func (s *Server) history(ctx context.Context, r fileops.Request, withKept bool) (none fileops.History, _ error) {
	r.Op, r.Snapshot, r.Kept = fileops.Summary, false, ""
	present, _, err := s.File(ctx, r)
	if err != nil {
		return none, err
	}
	all, err := s.versions(ctx, r)
	snapshots := len(all)
	if withKept {
		all = append(all, s.keptVersions(ctx, r)...)
	}
	var asking errgroup.Group
	asking.SetLimit(4) // each opens a snapshot on a small machine
	for i := range all {
		asking.Go(func() (err error) {
			if all[i].Error != "" {
				return nil
			} else if all[i].File, err = s.summaryIn(ctx, all[i].Snapshot, r); err != nil {
				all[i].File, all[i].Error = fileops.File{}, err.Error()
			}
			return ctx.Err()
		})
	}
	if err := cmp.Or(asking.Wait(), err); err != nil {
		return none, err
	}
	return fileops.NewHistory(present, all[:snapshots], all[snapshots:]...), nil
}

func (s *Server) summaryIn(ctx context.Context, point string, r fileops.Request) (fileops.File, error) {
	f, _, err := s.File(ctx, r.In(point, fileops.Summary))
	return f, err
}

// versions has one for each ready snapshot of a claim, without its File.
func (s *Server) versions(ctx context.Context, r fileops.Request) (all []fileops.Version, _ error) {
	list, err := s.cfg.Snapshots.SnapshotV1().VolumeSnapshots(r.Namespace).List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) { // a young cluster does not serve the kind yet
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	for _, v := range list.Items {
		if ptr.Deref(v.Spec.Source.PersistentVolumeClaimName, "") != r.Name || v.DeletionTimestamp != nil || !isReady(&v) {
			continue
		}
		version := fileops.Version{Point: "snapshot/" + v.Name, Snapshot: v.Name, At: v.CreationTimestamp.Time}
		if taken := v.Status.CreationTime; taken != nil && taken.After(version.At) {
			version.At = taken.Time
		}
		if owner := metav1.GetControllerOf(&v); owner != nil && owner.Kind == "Checkpoint" {
			version.Point = "checkpoint/" + owner.Name
		}
		all = append(all, version)
	}
	slices.Reverse(all) // of two in one second, the later name is the newer one as a rule
	return all, nil
}

func isReady(v *snapshotv1.VolumeSnapshot) bool {
	return v.Status != nil && ptr.Deref(v.Status.ReadyToUse, false)
}

func (s *Server) summary(ctx context.Context, pv *v1.PersistentVolume, r fileops.Request, open opener) (f fileops.File, _ error) {
	g, err := s.acquire(ctx, pv, open)
	if err == nil {
		f, err = fileops.Summarize(ctx, g.dir, r.Path)
	}
	return f, errors.Join(err, g.release())
}

// pack carries out Archive.
func pack(ctx context.Context, dir, path string) (fileops.File, io.ReadCloser, error) {
	f, err := fileops.Describe(dir, path)
	if err != nil {
		return f, nil, err
	} else if f.Kind == "" {
		return f, nil, errAbsent
	}
	return f, stream(func(w io.Writer) error { return archive.WritePart(ctx, w, dir, path) }), nil
}

// stream has what write writes, and ends with its error. Close waits until write has returned.
func stream(write func(io.Writer) error) io.ReadCloser {
	out, in := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		in.CloseWithError(write(in))
	}()
	return closer{out, func() error { defer func() { <-done }(); return out.Close() }}
}
