package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume"
)

func volumesMoveCommand() *cobra.Command {
	var namespace string
	var timeout time.Duration
	c := &cobra.Command{Use: "move CLAIM PEER", Short: "Move a replicated volume to another peer", Args: cobra.ExactArgs(2),
		Long: `Moves the volume of a claim to another peer, with the pod that uses it. The pod
ends, the last changes are sent, and the pod starts there; nothing is lost.`,
		Example: `  rookery volumes move data-postgres-0 pi3 -n shop`,
		RunE: func(c *cobra.Command, args []string) error {
			client, err := dialAPI()
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), timeout)
			defer cancel()
			m := volumeMove{client: client, out: c.OutOrStdout(), to: args[1]}
			m.namespace, m.claim = splitClaim(args[0], namespace)
			return m.run(ctx)
		}}
	c.Flags().StringVarP(&namespace, "namespace", "n", metav1.NamespaceDefault, "the claim's namespace")
	c.Flags().DurationVar(&timeout, "timeout", time.Hour, "how long it may take; then the volume stays")
	return c
}

// volumeMove asks for a replicated volume to be moved, and waits for that.
type volumeMove struct {
	client               kubernetes.Interface
	out                  io.Writer
	namespace, claim, to string
}

// settled is how often it is looked whether the volume has moved.
const settled = 300 * time.Millisecond

func (m *volumeMove) run(ctx context.Context) (err error) {
	pv, err := m.volume(ctx)
	if err != nil {
		return err
	}
	if volume.Home(pv) == m.to {
		fmt.Fprintf(m.out, "The volume of claim %s is on %s already.\n", m.claim, m.to)
		return nil
	}
	node, err := m.client.CoreV1().Nodes().Get(ctx, m.to, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return fmt.Errorf("there is no peer %s: `rookery peers` lists them", m.to)
	case err != nil:
		return err
	case node.Spec.Unschedulable:
		return fmt.Errorf("%s takes no pods: `rookery uncordon %s` ends that", m.to, m.to)
	}
	pods, err := m.users(ctx)
	if err != nil {
		return err
	}
	for _, pod := range pods {
		if metav1.GetControllerOf(&pod) == nil {
			return fmt.Errorf("pod %s uses the volume, and nothing would create it again: delete it first", pod.Name)
		}
	}
	if err := m.ask(ctx, pv.Name, m.to); err != nil {
		return err
	}
	defer func() {
		if err != nil { // what was asked for must not happen some time later
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
			defer cancel()
			if undone := m.ask(ctx, pv.Name, ""); undone != nil {
				err = fmt.Errorf("%w; it may still move later: %w", err, undone)
			}
		}
	}()
	for _, pod := range pods {
		fmt.Fprintf(m.out, "Pod %s ends on %s.\n", pod.Name, pod.Spec.NodeName)
		if err := evictPod(ctx, m.client, m.out, &pod); err != nil {
			return err
		}
	}
	return m.wait(ctx)
}

// volume is the one of the claim, which can be moved.
func (m *volumeMove) volume(ctx context.Context) (*v1.PersistentVolume, error) {
	pv, err := volumeOf(ctx, m.client, m.namespace, m.claim)
	if err == nil && volume.Kind(pv) != volume.KindReplicated {
		return nil, fmt.Errorf("the volume of claim %s is not replicated, so it stays where it is: copy its data into a claim of the class %s", m.claim, volume.KindReplicated)
	}
	return pv, err
}

// users are the pods that have the claim and have not ended.
func (m *volumeMove) users(ctx context.Context) ([]v1.Pod, error) {
	return podsOfClaim(ctx, m.client, m.namespace, m.claim)
}

// ask writes where the volume shall be; "": where it is.
func (m *volumeMove) ask(ctx context.Context, name, target string) error {
	var value any
	if target != "" {
		value = target
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]any{volume.TargetAnnotation: value}}})
	if err != nil {
		return err
	}
	_, err = m.client.CoreV1().PersistentVolumes().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// wait returns when the volume is where it shall be, and its pods run.
func (m *volumeMove) wait(ctx context.Context) error {
	for {
		pv, err := m.volume(ctx)
		if err != nil {
			return err
		}
		if volume.Home(pv) == m.to {
			fmt.Fprintf(m.out, "The volume of claim %s is on %s now, with all that was written.\n", m.claim, m.to)
			return nil
		}
		if pause(ctx, settled) != nil {
			return fmt.Errorf("the volume is still on %s%s", volume.Home(pv), m.hindrance(context.WithoutCancel(ctx)))
		}
	}
}

// hindrance says who has the volume, if somebody has.
func (m *volumeMove) hindrance(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	pods, err := m.users(ctx)
	if err != nil || len(pods) == 0 {
		return ": `rookery volumes` shows whether the other peer has a copy yet"
	}
	var names []string
	for _, pod := range pods {
		names = append(names, pod.Name+" on "+pod.Spec.NodeName)
	}
	return ", where the scheduler wants its pods: " + strings.Join(names, ", ")
}

// pause waits, unless ctx ends before.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
