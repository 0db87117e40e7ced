package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

const (
	// kindStaged is that of data which is in a [claims.Staging] claim. Its name is that of the volume.
	kindStaged = "staged"
	// A fill is tried so often, with such pauses: it fails when the leader changes, or its peer restarts.
	fillTries, fillPause = 3, 5 * time.Second
	// sealTime is how long staged files may wait to become kept data while their peer does not work on them.
	sealTime = time.Hour
	// busyAfter: a live peer that has not told a volume's head by then is taking its snapshot. Without btrfs that is
	// a copy of all files.
	busyAfter = 20 * time.Second
)

// staging turns the files of backups into kept data, for one run.
type staging struct {
	*Server
	run      *runner.Run
	restorer rewind.Restorer
}

// steps is the part of a restore's plan that copies ahead. It continues with another spec.
func (s staging) steps(spec restoreSpec) executor.Plan {
	return executor.Plan{
		CopyAhead: func(ctx context.Context, _ *executor.Run) error {
			if spec.has(rewind.KindBackup) {
				return s.fill(ctx, spec)
			}
			return s.seal(ctx, &spec)
		},
		Release: func(ctx context.Context, _ *executor.Run, failure error) error {
			if failure == nil {
				return nil
			}
			return errors.Join(fmt.Errorf("%w. No claim's data was replaced", failure), s.clear(ctx, spec))
		},
	}
}

// claimOf is the claim that an item's files are unpacked into.
func (s staging) claimOf(item rewind.Item) (namespace, name string) {
	if namespace, name = claimref.Split(item.Claim, ""); item.Volume != "" {
		name = claims.StagingPrefix + operation.Digest(s.run.Operation.ID, name)
	}
	return namespace, name
}

// fill unpacks the backups of a restore. That completes the claims which are created; it continues with the others.
func (s staging) fill(ctx context.Context, spec restoreSpec) error {
	if s.cfg.Stores == nil {
		return fmt.Errorf("restore a backup as a restore point: %w", errors.ErrUnsupported)
	}
	byFile := map[string][]rewind.Item{}
	next := spec
	next.Items = nil
	for _, item := range spec.Items {
		if item.From.Kind == rewind.KindBackup {
			byFile[item.From.Name] = append(byFile[item.From.Name], item)
		} else {
			next.Items = append(next.Items, item)
		}
	}
	for file, items := range byFile {
		if err := s.unpack(ctx, file, items); err != nil {
			return err
		}
		for _, item := range items {
			namespace, name := s.claimOf(item)
			pv, err := claims.Volume(ctx, s.restorer.API, namespace, name)
			if err != nil {
				return err
			} else if item.Volume == "" {
				fmt.Fprintf(s.run, "Claim %s has the data now, on %s.\n", item.Shown(), volume.Home(pv))
				continue
			}
			item.From.Kind, item.From.Name = kindStaged, pv.Name
			next.Items = append(next.Items, item)
		}
	}
	if len(next.Items) == 0 {
		return nil
	}
	return s.run.Continue(next)
}

func (s staging) unpack(ctx context.Context, file string, items []rewind.Item) error {
	w, err := s.restoration(s.configOf(s.run), file, backupRequest{Namespace: path.Dir(items[0].Claim)})
	if err != nil {
		return err
	}
	fmt.Fprintf(s.run, "%s verifies and unpacks %s. No pod ends meanwhile.\n", s.cfg.Self, file)
	w.file.Progress = s.run.Watch
	contents, err := w.read(ctx)
	if errors.Is(err, backup.ErrDamaged) {
		return fmt.Errorf("%w. `rookery backup restore FILE --salvage --claim CLAIM --as NAME` restores a claim that is intact", err)
	} else if err != nil {
		return err
	}
	for try := 1; ; try++ {
		targets := map[string]restore.Target{}
		for _, item := range items {
			if err := s.prepare(ctx, w, contents, item, targets); err != nil {
				return err
			}
		}
		if len(targets) == 0 {
			return nil
		}
		err := w.filler(io.Discard).Targets(ctx, targets)
		if err == nil || try == fillTries || !backoff.Sleep(ctx, fillPause) {
			return err
		}
	}
}

// prepare creates the claim for an item's files, if possible on the peer that needs them, and adds it to targets unless it
// is filled already.
func (s staging) prepare(ctx context.Context, w *restoration, from *restore.Contents, item rewind.Item,
	targets map[string]restore.Target) error {
	request := restore.Request{Claim: path.Base(item.From.Claim)}
	if request.Namespace, request.As = s.claimOf(item); item.Volume != "" {
		pv, err := claims.Volume(ctx, s.restorer.API, request.Namespace, path.Base(item.Claim))
		if err != nil {
			return err
		}
		if node, err := claims.ReadyNode(ctx, s.restorer.API, volume.Home(pv)); err == nil && !node.Spec.Unschedulable {
			request.Peer = node.Name
		}
	}
	plan, err := w.cluster.Plan(ctx, from, request)
	if err != nil {
		return err
	} else if len(plan.Occupied)+len(plan.Intact) > 0 {
		return fmt.Errorf("a claim %s was created meanwhile, and is left as it is: run the command again", request.As)
	}
	notes, err := w.cluster.Apply(ctx, plan, func(own map[string]restore.Target) error { maps.Copy(targets, own); return nil })
	if s.run.Note(append(notes, plan.Warnings...)...); err != nil && item.Volume != "" {
		return fmt.Errorf("claim %s needs a second claim of its size for a while: %w", item.Shown(), err)
	}
	return err
}

// seal deletes the staging claims, and continues with their kept data, which it notes in spec.
func (s staging) seal(ctx context.Context, spec *restoreSpec) error {
	ctx, stop := stall.Watch(ctx, sealTime)
	defer stop()
	for i, item := range spec.Items {
		if item.From.Kind != kindStaged {
			continue
		}
		data, err := s.awaitKept(ctx, item)
		if err != nil {
			return fmt.Errorf("set the backup's files of claim %s aside: %w", item.Shown(), stall.Explain(ctx, err))
		}
		stall.Progress(ctx)
		data.Claim, data.Alias = item.Claim, item.From.Alias
		spec.Items[i].From, spec.Staged = data, append(spec.Staged, data.ID)
		if _, err := s.restorer.Add(ctx, new(rewind.Plan), data, ""); err != nil { // only now its size is known
			return err
		}
	}
	s.run.Waits("")
	return s.run.Continue(spec)
}

func (s staging) awaitKept(ctx context.Context, item rewind.Item) (inventory.Kept, error) {
	name := item.From.Name
	for ; ctx.Err() == nil; backoff.Sleep(ctx, claims.Poll) {
		pv, err := s.restorer.API.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			all, err := s.cfg.Volumes.Kept(ctx)
			i := slices.IndexFunc(all.Items, func(k inventory.Kept) bool { return k.Name == name })
			if i >= 0 && all.Items[i].Snapshot != "" {
				return all.Items[i], nil
			} else if err != nil || i < 0 && len(all.Unasked) == 0 {
				return inventory.Kept{}, cmp.Or(err, errors.New("their peer has deleted them: free 1 GiB on its disk, and try again"))
			}
			continue
		case err != nil:
			return inventory.Kept{}, err
		case volume.Kind(pv) != volume.KindReplicated:
			return inventory.Kept{}, errors.New("they are of a local volume: restore them beside the claim, with --as")
		}
		s.run.Waits(fmt.Sprintf("%s has not taken a snapshot of the backup's files yet", volume.Home(pv)))
		asking, cancel := context.WithTimeout(ctx, busyAfter)
		report, silent := s.cfg.Stores.Heads(asking, volume.Home(pv), []string{name})
		if asking.Err() != nil && s.cfg.Alive(volume.Home(pv)) {
			stall.Progress(ctx)
		}
		cancel()
		if silent == nil && report.Heads[name].Snapshot != "" {
			if err := s.remove(ctx, item, pv.Name); err != nil {
				return inventory.Kept{}, err
			}
		}
	}
	return inventory.Kept{}, ctx.Err()
}

// remove deletes the claim of an item with its volume, whatever the reclaim policy is.
func (s staging) remove(ctx context.Context, item rewind.Item, pv string) error {
	namespace, name := s.claimOf(item)
	core := s.restorer.API.CoreV1()
	return errors.Join(slices.DeleteFunc([]error{
		core.PersistentVolumeClaims(namespace).Delete(ctx, name, metav1.DeleteOptions{}),
		core.PersistentVolumes().Delete(ctx, pv, metav1.DeleteOptions{}),
	}, apierrors.IsNotFound)...)
}

// clear deletes what was staged, and the new claims that have not got their files. A peer that does not hear of that
// in time keeps their data like that of any deleted claim.
func (s staging) clear(ctx context.Context, spec restoreSpec) (failed error) {
	for _, id := range spec.Staged {
		failed = errors.Join(failed, s.restorer.Discard(ctx, id))
	}
	core := s.restorer.API.CoreV1()
	for _, item := range spec.Items {
		if item.From.Kind != rewind.KindBackup && item.From.Kind != kindStaged {
			continue
		}
		namespace, name := s.claimOf(item)
		claim, err := core.PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
		if err == nil && claim.Spec.VolumeName != "" {
			var pv *v1.PersistentVolume
			pv, err = claims.VolumeOf(ctx, s.restorer.API, claim)
			unfilled := err == nil && pv.Annotations[restore.ArchiveAnnotation] != "" && volume.RecordOf(pv, nil).Awaiting
			missing := apierrors.IsNotFound(err)
			if item.Volume != "" && (err == nil && pv.Spec.ClaimRef != nil || missing) || unfilled || missing && claim.Status.Phase == v1.ClaimPending {
				unkept := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:"0"}}}`, volume.KeepDeletedAnnotation)
				_, err = core.PersistentVolumeClaims(namespace).Patch(ctx, name, types.MergePatchType, unkept, metav1.PatchOptions{})
				time.Sleep(claims.Poll)
				err = cmp.Or(s.remove(ctx, item, claim.Spec.VolumeName), err)
			}
		}
		if err != nil && !apierrors.IsNotFound(err) {
			failed = errors.Join(failed, fmt.Errorf("delete the unfinished claim %s/%s yourself: %w", namespace, name, err))
		}
	}
	return failed
}
