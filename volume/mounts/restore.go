package mounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// snapshotPatience is for a peer without btrfs, which copies the files.
const snapshotPatience = 30 * time.Minute

var errAbsent = fmt.Errorf("%w in that restore point", unix.ENOENT)

// restore carries out Restore on the primary. Until its last step, which is one rename, nothing is changed.
func (s *Server) restore(ctx context.Context, pv *v1.PersistentVolume, r fileops.Request) (f fileops.File, err error) {
	all, err := s.versions(ctx, r)
	source := r.In(r.From, fileops.Archive)
	switch {
	case err != nil:
		return f, err
	case r.Path == "" || r.Path == ".":
		return f, reply.BadRequest("name a file or directory: all of a volume is restored with its pods stopped")
	case source.Kept == "" && !slices.ContainsFunc(all, func(v fileops.Version) bool { return v.Snapshot == r.From }):
		return f, reply.Errorf(http.StatusNotFound, "claim %s has no ready snapshot %q", alias.ClaimOf(pv, ""), r.From)
	}
	name := volume.Name(pv)
	if _, busy := s.restoring.Swap(name, true); busy {
		return f, reply.Errorf(http.StatusConflict, "another file of this volume is being restored: try again after that")
	}
	defer s.restoring.Delete(name)
	old, content, err := s.File(ctx, source)
	if err != nil {
		return f, err
	}
	defer content.Close()
	if _, err := s.isBound(ctx, r, old); err != nil {
		return f, err
	}
	present, err := s.summary(ctx, pv, r, s.openClaim)
	var kept string
	if err == nil && present.Kind != "" { // before the stage is there, which no snapshot is to have
		if kept, err = s.keep(ctx, pv); err == nil {
			present, err = s.summaryIn(ctx, kept, r)
		}
	}
	if err != nil {
		return f, fmt.Errorf("keep the present version: %w", err)
	}
	if err := s.replace(ctx, pv, r, replacement{old, content, present}); err != nil {
		return f, err
	}
	old.Kept = kept
	return old, nil
}

// replacement is a version with its archive, and the summary of the only one that it may replace.
type replacement struct {
	fileops.File
	archive io.ReadCloser
	kept    fileops.File
}

func (s *Server) replace(ctx context.Context, pv *v1.PersistentVolume, r fileops.Request, with replacement) (err error) {
	g, err := s.acquire(ctx, pv, s.openClaim)
	defer func() { err = errors.Join(err, g.release()) }()
	if err != nil {
		return err
	}
	// The grant of this stream is not g, but ends like it as soon as the volume is to move.
	in := (&grant{fenced: g.fenced, yields: g.yields}).lend(s.life, with.archive)
	defer in.Close()
	defer with.archive.Close() // first, or that would wait for a peer that has died
	stage, err := fileops.NewStage(ctx, g.dir, r.Path, in)
	defer func() { err = errors.Join(err, stage.Close()) }()
	if err != nil {
		return fmt.Errorf("unpack it in the volume, which needs room for both versions: %w", err)
	}
	inPlace, err := s.isBound(ctx, r, with.File)
	if err != nil {
		return err
	}
	done, err := s.exclude(ctx, volume.Name(pv))
	if err != nil {
		return err
	}
	defer done()
	now, err := fileops.Summarize(ctx, g.dir, r.Path)
	if err == nil && now.ETag != with.kept.ETag {
		return reply.Errorf(http.StatusConflict, "%s is being written to, so nothing was restored: stop the service that does that", r.Path)
	} else if err != nil {
		return err
	}
	if err := s.enter(ctx, volume.Name(pv)); err != nil {
		return err
	}
	defer s.add(volume.Name(pv), traffic{changes: -1})
	put := stage.Exchange
	if inPlace && now.Kind != "" {
		put = stage.Overwrite
	}
	if err := g.fenced(); err != nil {
		return err
	}
	return cmp.Or(put(), g.fenced())
}

// isBound tells whether a container mounts a file by itself. Such a mount stays with its inode, so it is an error for
// a directory that is mounted, or has something that is.
func (s *Server) isBound(ctx context.Context, r fileops.Request, version fileops.File) (bool, error) {
	pods, err := claims.Pods(ctx, s.cfg.Client, r.Namespace, r.Name)
	for _, pod := range pods {
		if podoptions.Stopped(&pod) && podoptions.Done(&pod) {
			continue
		}
		for _, sub := range subPaths(&pod, r.Namespace+"/"+r.Name) {
			if sub == r.Path && version.Kind == fileops.Regular {
				return true, nil
			} else if folder.Contains(r.Path, sub) {
				return false, reply.Errorf(http.StatusConflict, "pod %s mounts %s by itself, and would not see it restored: "+
					"stop its service first, or restore what is in there", pod.Name, sub)
			}
		}
	}
	return false, err
}

// subPaths are the parts of a claim, given as NAMESPACE/NAME, that a pod mounts.
func subPaths(pod *v1.Pod, claim string) (all []string) {
	for _, v := range pod.Spec.Volumes {
		if namespace, name := claimref.Of(pod, &v); namespace+"/"+name != claim {
			continue
		}
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			for _, m := range c.VolumeMounts {
				if m.Name == v.Name && m.SubPath != "" {
					all = append(all, path.Clean(m.SubPath))
				}
			}
		}
	}
	return all
}

// keep takes a snapshot that expires, and returns its name when it is ready.
func (s *Server) keep(ctx context.Context, pv *v1.PersistentVolume) (string, error) {
	if volume.Kind(pv) != volume.KindReplicated {
		return "", reply.Errorf(http.StatusConflict, "a local volume has no snapshots: move the file aside first")
	}
	ctx, cancel := context.WithTimeout(ctx, snapshotPatience)
	defer cancel()
	claim := pv.Spec.ClaimRef
	api := s.cfg.Snapshots.SnapshotV1().VolumeSnapshots(claim.Namespace)
	taken, err := api.Create(ctx, &snapshotv1.VolumeSnapshot{
		ObjectMeta: metav1.ObjectMeta{
			GenerateName: "before-restore-", Labels: map[string]string{folder.ReplacedLabel: string(claim.UID)},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "PersistentVolumeClaim", Name: claim.Name, UID: claim.UID}},
		},
		Spec: snapshotv1.VolumeSnapshotSpec{Source: snapshotv1.VolumeSnapshotSource{PersistentVolumeClaimName: &claim.Name}},
	}, metav1.CreateOptions{})
	for ; err == nil; taken, err = api.Get(ctx, taken.Name, metav1.GetOptions{}) {
		if isReady(taken) {
			return taken.Name, nil
		} else if taken.Status != nil && taken.Status.Error != nil {
			failure := errors.New(ptr.Deref(taken.Status.Error.Message, "its snapshot has failed"))
			return "", errors.Join(failure, api.Delete(ctx, taken.Name, metav1.DeleteOptions{}))
		}
		backoff.Sleep(ctx, 100*time.Millisecond)
	}
	return "", err
}
