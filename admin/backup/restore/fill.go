package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume"
)

var (
	// ErrNoneWaits is that no volume waits for its files, and the backup has not filled them before.
	ErrNoneWaits = errors.New("nothing was restored: --volumes is the last step after the loss of a whole cluster, " +
		"and no volume waits for its files")
	// ErrNotWaiting is that a claim was named whose volume does not wait for its files.
	ErrNotWaiting = errors.New("does not wait for its files")

	// errEnough ends the reading of a backup of which no more is needed.
	errEnough = errors.New("no other volume waits")
)

// Filler puts the files in a backup into volumes. All fields but Restic and Engine are required.
type Filler struct {
	From File
	// Fill unpacks a tar archive into a PersistentVolume, wholly or not at all.
	Fill func(ctx context.Context, volume string, files io.Reader) error
	// Restic is Fill for the files of v that are in a restic repository; nil: such a backup fills nothing.
	Restic func(ctx context.Context, volume string, in backup.Repository, v backup.Volume) error
	// Engine gets the images that it lacks, in the same reading of the file; nil: none are loaded.
	Engine *Engine
	Out    io.Writer // is told of each volume, for a person
}

// Awaiting fills the volumes that await their files since a whole cluster was restored: those of claims
// (NAMESPACE/NAME), and all others if all is set. already says that this very backup has filled them before, and that
// nothing was done.
func (f Filler) Awaiting(ctx context.Context, api kubernetes.Interface, claims []string, all bool) (already bool, _ error) {
	live, err := api.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, fmt.Errorf("list volumes: %w", err)
	}
	waiting, err := awaitingVolumes(live.Items, claims, all)
	if err != nil {
		return false, err
	}
	if len(waiting) == 0 {
		err := f.filledBefore(ctx, live.Items)
		return err == nil, err
	}
	if err := f.Targets(ctx, waiting); err != nil {
		return false, errors.Join(err, errors.New("the remaining volumes are still empty and waiting: "+
			"run the same command again"))
	}
	return false, nil
}

// awaitingVolumes are those of the claims that await their files, by name.
func awaitingVolumes(live []v1.PersistentVolume, claims []string, all bool) (map[string]Target, error) {
	waiting, found := map[string]Target{}, map[string]bool{}
	aliases := alias.Set{}
	for _, pv := range live {
		maps.Copy(aliases, alias.OfVolume(&pv))
		if ref := pv.Spec.ClaimRef; ref != nil && pv.Annotations[volume.AwaitsAnnotation] != "" && !volume.AwaitsImport(&pv) {
			if claim := ref.Namespace + "/" + ref.Name; all || slices.Contains(claims, claim) {
				waiting[pv.Name], found[claim] = Target{Volume: pv.Name, Claim: aliases.Name(claim)}, true
			}
		}
	}
	for _, claim := range claims {
		if !found[claim] {
			return nil, fmt.Errorf("claim %s %w", aliases.Name(claim), ErrNotWaiting)
		}
	}
	return waiting, nil
}

// filledBefore is [ErrNoneWaits], unless this very backup has filled the volumes.
func (f Filler) filledBefore(ctx context.Context, live []v1.PersistentVolume) error {
	filled := map[string]string{}
	for _, pv := range live {
		if sum := pv.Annotations[ArchiveAnnotation]; sum != "" && pv.Status.Phase == v1.VolumeBound {
			filled[pv.Name] = sum
		}
	}
	if len(filled) == 0 {
		return ErrNoneWaits
	}
	b, err := f.From.Scan(ctx)
	if err != nil {
		return err
	}
	saved := slices.DeleteFunc(b.Volumes, func(v backup.Volume) bool { return v.Lacks != "" })
	if len(saved) == 0 || slices.ContainsFunc(saved, func(v backup.Volume) bool { return filled[v.Name] != v.Sum }) {
		return ErrNoneWaits
	}
	return nil
}

// Targets puts the files of volumes in the backup, by their names there, into their targets. It tries all of them.
func (f Filler) Targets(ctx context.Context, targets map[string]Target) error {
	file, err := f.From.open(ctx)
	if err != nil {
		return err
	}
	defer file.Close()
	waiting := maps.Clone(targets)
	var failed []error
	images := newLoader(Engine{}, nil, f.Out)
	visit := backup.Visitor{
		Info: func(info backup.Info) {
			if f.Engine != nil {
				images = newLoader(*f.Engine, info.Images, f.Out)
			}
		},
		Blob: func(blob backup.Blob, content io.Reader) error {
			images.add(ctx, blob, content)
			return context.Cause(ctx)
		},
	}
	visit.Volume = func(v backup.Volume, files io.Reader) error {
		target, ok := waiting[v.Name]
		if !ok {
			return nil
		}
		delete(waiting, v.Name)
		fmt.Fprintf(f.Out, "Filling the volume of claim %s\n", target.Claim)
		if err := f.Fill(ctx, target.Volume, files); err != nil {
			failed = append(failed, fmt.Errorf("fill the volume of claim %s: %w", target.Claim, err))
		}
		if len(waiting)+len(images.images) == 0 {
			return errEnough
		}
		return context.Cause(ctx)
	}
	// Each volume has its own checksum, so damage to one is no reason to leave others waiting.
	b, err := backup.Salvage(file, f.From.Key, visit)
	if unloaded := images.finish(); ctx.Err() == nil { // else it is not the backup's fault
		failed = append(failed, unloaded)
	}
	switch {
	case errors.Is(err, errEnough):
	case err != nil && !errors.Is(errors.Join(failed...), err): // else it is told
		failed = append(failed, err)
	case err == nil:
		for _, name := range slices.Sorted(maps.Keys(waiting)) {
			if failed = append(failed, f.fromRestic(ctx, b, name, waiting[name])); ctx.Err() != nil {
				return errors.Join(append(failed, context.Cause(ctx))...)
			}
		}
	}
	return errors.Join(failed...)
}

// fromRestic fills a target whose files were not in the file itself, or says why it still waits.
func (f Filler) fromRestic(ctx context.Context, b *backup.Backup, name string, target Target) error {
	i := slices.IndexFunc(b.Volumes, func(v backup.Volume) bool { return v.Name == name && v.Lacks == "" })
	if b.Restic == nil || i < 0 {
		return stillWaits(b, name, target.Claim)
	}
	if f.Restic == nil {
		return fmt.Errorf("claim %s still waits: its files are in a restic repository", target.Claim)
	}
	fmt.Fprintf(f.Out, "Filling the volume of claim %s, from restic snapshot %.8s\n", target.Claim, b.Volumes[i].Snapshot)
	if err := f.Restic(ctx, target.Volume, *b.Restic, b.Volumes[i]); err != nil {
		return fmt.Errorf("fill the volume of claim %s: %w", target.Claim, err)
	}
	return nil
}

// stillWaits says why a backup that was read to its end has not filled a volume.
func stillWaits(b *backup.Backup, name, claim string) error {
	if i := slices.IndexFunc(b.Volumes, func(v backup.Volume) bool { return v.Name == name }); i >= 0 {
		return fmt.Errorf("claim %s still waits: its files cannot be read from this backup (%s); "+
			"use another copy of the file", claim, b.Volumes[i].Lacks)
	}
	return fmt.Errorf("claim %s still waits: its volume is not in this backup; "+
		"if --namespace or --claim made it, run that command again", claim)
}
