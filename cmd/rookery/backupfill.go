package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/restore"
	"github.com/rundigitalplatform/rookery/volume"
)

// fillVolumes puts the files in a backup into the volumes that await them since the cluster was restored.
func fillVolumes(ctx context.Context, o *restoreOptions, out io.Writer) error {
	api, err := dialAPI()
	if err != nil {
		return err
	}
	all, err := api.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}
	waiting, err := awaitingVolumes(all.Items, o.volumes)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, o.partHint())
	}
	if len(waiting) == 0 {
		return noneWaits(ctx, o, all.Items, out)
	}
	if err := fillTargets(ctx, o, waiting, out); err != nil {
		return errors.Join(err, errors.New("what has not been filled still waits, and has no part of its files: "+
			"the same command tries it again"))
	}
	_, err = fmt.Fprintln(out, "They have their files. Their pods start by themselves.")
	return err
}

// noneWaits is an error, unless this very backup has filled the volumes before.
func noneWaits(ctx context.Context, o *restoreOptions, live []v1.PersistentVolume, out io.Writer) error {
	nothing := fmt.Errorf("nothing was restored: --volumes is the last step after the loss of a whole cluster, "+
		"and no volume waits for its files\n%s", o.partHint())
	filled := map[string]string{}
	for _, pv := range live {
		if sum := pv.Annotations[restore.ArchiveAnnotation]; sum != "" && pv.Status.Phase == v1.VolumeBound {
			filled[pv.Name] = sum
		}
	}
	if len(filled) == 0 {
		return nothing
	}
	b, err := scanBackup(ctx, o.file, o.keyFile)
	if err != nil {
		return err
	}
	saved := slices.DeleteFunc(b.Volumes, func(v backup.Volume) bool { return v.Lacks != "" })
	if len(saved) == 0 || slices.ContainsFunc(saved, func(v backup.Volume) bool { return filled[v.Name] != v.Sum }) {
		return nothing
	}
	_, err = fmt.Fprintf(out, "All volumes were filled from this backup already; nothing was changed.\n%s\n", o.partHint())
	return err
}

// fillTargets puts the files of volumes in the backup, by their names there, into their targets. It tries all of them.
func fillTargets(ctx context.Context, o *restoreOptions, waiting map[string]restore.Target, out io.Writer) error {
	api, err := dialAPI()
	if err != nil {
		return err
	}
	client, err := dial()
	if err != nil {
		return err
	}
	file, key, err := openBackup(ctx, o.file, o.keyFile)
	if err != nil {
		return err
	}
	defer file.Close()
	var failed []error
	// Each volume has its own checksum, so damage to one is no reason to leave others waiting.
	b, err := backup.Salvage(file, key, backup.Visitor{Volume: func(v backup.Volume, files io.Reader) error {
		target, ok := waiting[v.Name]
		if !ok {
			return nil
		}
		delete(waiting, v.Name)
		fmt.Fprintf(out, "Filling the volume of claim %s\n", target.Claim)
		if err := fillVolume(ctx, api, client, target.Volume, o.peer, files); err != nil {
			failed = append(failed, fmt.Errorf("fill the volume of claim %s: %w", target.Claim, err))
		}
		if len(waiting) == 0 {
			return errNoneWaits
		}
		return context.Cause(ctx)
	}})
	switch {
	case errors.Is(err, errNoneWaits):
	case err != nil && !errors.Is(errors.Join(failed...), err): // else it is told
		failed = append(failed, err)
	case err == nil:
		for _, name := range slices.Sorted(maps.Keys(waiting)) {
			if i := slices.IndexFunc(b.Volumes, func(v backup.Volume) bool { return v.Name == name }); i >= 0 {
				failed = append(failed, fmt.Errorf("claim %s still waits: its files cannot be read from this backup (%s); "+
					"use another copy of the file", waiting[name].Claim, b.Volumes[i].Lacks))
				continue
			}
			failed = append(failed, fmt.Errorf("claim %s still waits: its volume is not in this backup; "+
				"if --namespace or --claim made it, run that command again", waiting[name].Claim))
		}
	}
	return errors.Join(failed...)
}

// errNoneWaits ends the reading of a backup of which no more is needed.
var errNoneWaits = errors.New("no other volume waits")

// awaitingVolumes are those of the claims that await their files, by name.
func awaitingVolumes(all []v1.PersistentVolume, claims []string) (map[string]restore.Target, error) {
	waiting, found := map[string]restore.Target{}, map[string]bool{peer.AllVolumes: true}
	for _, pv := range all {
		if ref := pv.Spec.ClaimRef; ref != nil && pv.Annotations[volume.AwaitsAnnotation] != "" {
			claim := ref.Namespace + "/" + ref.Name
			if slices.Contains(claims, claim) || slices.Contains(claims, peer.AllVolumes) {
				waiting[pv.Name], found[claim] = restore.Target{Volume: pv.Name, Claim: claim}, true
			}
		}
	}
	for _, claim := range claims {
		if !found[claim] {
			return nil, fmt.Errorf("claim %s does not wait for its files", claim)
		}
	}
	return waiting, nil
}

// fillVolume puts an archive into a volume, one that awaits its files or an empty one. The former gets them on the peer that is
// wanted; "": where a pod waits for it, or where it has its place.
func fillVolume(ctx context.Context, api kubernetes.Interface, client *admin.Client, name, want string, files io.Reader) error {
	pv, err := api.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if pv.Annotations[volume.AwaitsAnnotation] == "" || pv.Spec.ClaimRef == nil {
		return sendFiles(ctx, client, name, files)
	}
	if want != "" {
		if _, err := readyNode(ctx, api, want); err != nil {
			return err
		}
	}
	users := &volumeMove{client: api, namespace: pv.Spec.ClaimRef.Namespace, claim: pv.Spec.ClaimRef.Name}
	home, err := placeAwaiting(ctx, users, name, want)
	if err != nil {
		return err
	}
	// A replicated volume would follow a pod that waits elsewhere. That of a local one has to wait for the files: only then the
	// scheduler knows where they are.
	if volume.Kind(pv) == volume.KindReplicated && want != "" {
		if err := restartElsewhere(ctx, users, home); err != nil {
			return err
		}
	}
	if err := sendFiles(ctx, client, name, files); err != nil || volume.Kind(pv) == volume.KindReplicated {
		return err
	}
	return restartElsewhere(ctx, users, home)
}

// placeAwaiting gives a volume that awaits its files the home where it is to be filled.
func placeAwaiting(ctx context.Context, users *volumeMove, name, want string) (home string, err error) {
	all := users.client.CoreV1().PersistentVolumes()
	err = retry.RetryOnConflict(retry.DefaultRetry, func() error {
		pv, err := all.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		home = want
		if home == "" && pv.Annotations[volume.AwaitsAnnotation] == volume.AwaitsFiles {
			pods, err := users.users(ctx)
			if err != nil {
				return err
			}
			for _, pod := range pods {
				home = cmp.Or(home, pod.Spec.NodeName)
			}
		}
		if home = cmp.Or(home, volume.Home(pv)); home == volume.Home(pv) {
			return nil
		}
		if err := volume.Place(pv, home); err != nil {
			return err
		}
		_, err = all.Update(ctx, pv, metav1.UpdateOptions{})
		return err
	})
	return home, err
}

// restartElsewhere deletes the pods that wait for a volume on other peers than its home. They have not begun, and others are
// made, which the scheduler puts there as soon as it has heard of the home.
func restartElsewhere(ctx context.Context, users *volumeMove, home string) error {
	for range 10 {
		pods, err := users.users(ctx)
		if err != nil {
			return err
		}
		pods = slices.DeleteFunc(pods, func(pod v1.Pod) bool {
			return pod.Spec.NodeName == "" || pod.Spec.NodeName == home || metav1.GetControllerOf(&pod) == nil
		})
		if len(pods) == 0 {
			return nil
		}
		for _, pod := range pods {
			err := users.client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}})
			if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
				return fmt.Errorf("start pod %s anew: %w", pod.Name, err)
			}
		}
		if err := pause(ctx, time.Second); err != nil {
			return err
		}
	}
	return nil // its pods tell what else they wait for
}

// sendFiles returns when nobody reads the files any more. It tells a backup that cannot be read from a volume that cannot be filled.
func sendFiles(ctx context.Context, client *admin.Client, name string, files io.Reader) error {
	body, in := io.Pipe()
	read := make(chan error, 1)
	go func() {
		_, err := io.Copy(in, files)
		in.CloseWithError(err)
		read <- err
	}()
	answered := errors.New("the volume has been answered for")
	err := client.FillVolume(ctx, name, body)
	body.CloseWithError(answered)
	if broken := <-read; broken != nil && !errors.Is(broken, answered) {
		return broken
	}
	return err
}
