package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kubectl/pkg/cmd/util"
	kubedrain "k8s.io/kubectl/pkg/drain"

	"github.com/rundigitalplatform/rookery/backoff"
)

// copyFirst is what a drain does before kubectl cordons and evicts: it waits for restores, and until the volumes of the
// pods are in sync on a node that can take them.
type copyFirst struct {
	volumeDrain
	filter kubedrain.Helper     // knows which pods kubectl is going to evict
	held   map[types.UID]string // the pods that have had to wait, with the last reason that was said
}

func newCopyFirst(d volumeDrain, c *cobra.Command) *copyFirst {
	return &copyFirst{volumeDrain: d, held: map[types.UID]string{}, filter: kubedrain.Helper{
		Client: d.client, Force: util.GetFlagBool(c, "force"), PodSelector: util.GetFlagString(c, "pod-selector"),
		IgnoreAllDaemonSets: util.GetFlagBool(c, "ignore-daemonsets"),
		DeleteEmptyDirData:  util.GetFlagBool(c, "delete-emptydir-data"),
	}}
}

// wait blocks until the pods of the nodes that args or selector name may be evicted.
func (f *copyFirst) wait(ctx context.Context, args []string, selector string) error {
	const untouched = "no node was cordoned and no pod evicted. --" + waitFlag + "=false evicts without waiting"
	for answered := time.Now(); ; {
		waits, err := f.step(ctx, args, selector)
		switch {
		case apierrors.IsForbidden(err):
			fmt.Fprintf(f.errOut, "Warning: volumes are not copied before their pods are evicted: %v\n", err)
			return nil
		case err == nil && !waits:
			return nil
		case err == nil:
			answered = time.Now()
		case len(f.held) == 0 || time.Since(answered) > apiPatience:
			return fmt.Errorf("%w; %s", err, untouched)
		}
		if f.late() {
			return errors.New("--timeout is over; " + untouched)
		}
		if !backoff.Sleep(ctx, drainPoll) {
			return errors.New("interrupted; " + untouched)
		}
	}
}

// step looks once, and says what is new.
func (f *copyFirst) step(ctx context.Context, args []string, selector string) (waits bool, _ error) {
	nodes, err := f.named(ctx, args, selector)
	if err != nil {
		return false, err
	}
	f.scope.Nodes, f.filter.Ctx = nodes, ctx
	state, err := f.look(ctx)
	if err != nil || len(state.Pods) == 0 {
		return false, err
	}
	var pods []types.UID
	for _, node := range nodes {
		list, refusals := f.filter.GetPodsForDeletion(node)
		if list == nil {
			return false, errors.Join(refusals...)
		} else if len(refusals) > 0 {
			continue // kubectl evicts none of them, and says why
		}
		for _, pod := range list.Pods() {
			pods = append(pods, pod.UID)
		}
	}
	reasons, err := f.scope.Prepare(ctx, f.client, state, pods)
	for _, pod := range state.Pods {
		if why := reasons[pod.UID]; why != "" && why != f.held[pod.UID] {
			f.held[pod.UID] = why
			f.say("pod %s/%s is not evicted yet: %s", pod.Namespace, pod.Name, why)
		}
	}
	if len(reasons) > 0 && time.Since(f.lastWord) >= drainReminder {
		f.say("still waiting (`rookery volumes` shows the copies, `rookery status` what hinders them)")
	}
	return len(reasons) > 0, err
}

// callOff ends the moves for the pods that have waited and were not evicted.
func (f *copyFirst) callOff() {
	if len(f.held) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookTimeout)
	defer cancel()
	state, err := f.look(ctx)
	if err == nil {
		err = f.scope.CallOff(ctx, f.client, state, slices.Collect(maps.Keys(f.held)))
	}
	if err != nil {
		fmt.Fprintf(f.errOut, "Warning: volumes may still move when their pods end: %v\n", err)
	}
}
