package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Fill unpacks a tar archive into a PersistentVolume, one that awaits its files or an empty one. The former gets them
// on the peer that is wanted; "": where a pod waits for it, or where it has its place.
func (t Transfer) Fill(ctx context.Context, name, want string, files io.Reader) error {
	return t.FillBy(ctx, name, want, func() error { return t.send(ctx, name, files) })
}

// FillBy is [Transfer.Fill] for files that the peer gets in another way: fill is called once the volume has its home.
func (t Transfer) FillBy(ctx context.Context, name, want string, fill func() error) error {
	pv, err := t.API.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if pv.Annotations[volume.AwaitsAnnotation] == "" || pv.Spec.ClaimRef == nil {
		return fill()
	}
	if want != "" {
		if _, err := claims.ReadyNode(ctx, t.API, want); err != nil {
			return err
		}
	}
	claim := pv.Spec.ClaimRef
	home, err := t.placeAwaiting(ctx, claim, name, want)
	if err != nil {
		return err
	}
	// A replicated volume would follow a pod that waits elsewhere. That of a local one has to wait for the files:
	// only then the scheduler knows where they are.
	if volume.Kind(pv) == volume.KindReplicated && want != "" {
		if err := t.restartElsewhere(ctx, claim, home); err != nil {
			return err
		}
	}
	if err := fill(); err != nil || volume.Kind(pv) == volume.KindReplicated {
		return err
	}
	return t.restartElsewhere(ctx, claim, home)
}

// placeAwaiting gives a volume that awaits its files the home where it is to be filled.
func (t Transfer) placeAwaiting(ctx context.Context, claim *v1.ObjectReference, name, want string) (
	home string, err error) {
	all := t.API.CoreV1().PersistentVolumes()
	err = retry.RetryOnConflict(retry.DefaultRetry, func() error {
		pv, err := all.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		home = want
		if home == "" && pv.Annotations[volume.AwaitsAnnotation] == volume.AwaitsFiles {
			if home, err = t.wherePodWaits(ctx, claim); err != nil {
				return err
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

// wherePodWaits is the Ready node of a pod that uses the claim; "" if there is none. Just after a restore, pods are still
// bound to the peers that were lost.
func (t Transfer) wherePodWaits(ctx context.Context, claim *v1.ObjectReference) (string, error) {
	pods, err := claims.Pods(ctx, t.API, claim.Namespace, claim.Name)
	if err != nil {
		return "", err
	}
	for _, pod := range pods {
		if pod.Spec.NodeName == "" {
			continue
		}
		node, err := t.API.CoreV1().Nodes().Get(ctx, pod.Spec.NodeName, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return "", fmt.Errorf("read node %s: %w", pod.Spec.NodeName, err)
		}
		if err == nil && claims.Ready(node) {
			return node.Name, nil
		}
	}
	return "", nil
}

// restartElsewhere deletes the pods that wait for a volume on other peers than its home. They have not begun, and
// others are made, which the scheduler puts there as soon as it has heard of the home.
func (t Transfer) restartElsewhere(ctx context.Context, claim *v1.ObjectReference, home string) error {
	stop := func(ctx context.Context, run *executor.Run) error {
		pods, err := claims.Pods(ctx, t.API, claim.Namespace, claim.Name)
		pods = slices.DeleteFunc(pods, func(pod v1.Pod) bool {
			return pod.Spec.NodeName == "" || pod.Spec.NodeName == home || metav1.GetControllerOf(&pod) == nil
		})
		for _, pod := range pods {
			if err := run.Stop(ctx, &pod, executor.Stopping{Delete: true}); err != nil {
				return fmt.Errorf("start pod %s anew: %w", pod.Name, err)
			}
		}
		if len(pods) == 0 || run.Lasted("elsewhere", true, 10*time.Second) { // then they tell what else they wait for
			return err
		}
		return cmp.Or(claims.Pause(ctx, time.Second), executor.ErrPending) // their successors are not bound at once
	}
	return executor.Execute(ctx, executor.Unstored(io.Discard), executor.Plan{API: t.API, StopPods: stop})
}

// send returns when nobody reads the files any more. It tells an archive that cannot be read from a volume that cannot
// be filled.
func (t Transfer) send(ctx context.Context, name string, files io.Reader) error {
	body, in := io.Pipe()
	read := make(chan error, 1)
	go func() {
		_, err := io.Copy(in, files)
		in.CloseWithError(err)
		read <- err
	}()
	answered := errors.New("the volume has been answered for")
	err := t.Peers.FillVolume(ctx, name, body)
	body.CloseWithError(answered)
	if broken := <-read; broken != nil && !errors.Is(broken, answered) {
		return broken
	}
	return err
}
