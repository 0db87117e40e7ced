// Package steer is what a person does to the update of a Deployment: promote, abort, retry, pause and resume. It is a
// client of the API, which `kubectl rollout` and the console's routes share. Package rollout says what the marks mean.
package steer

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"
	deploymentutil "k8s.io/kubectl/pkg/util/deployment"

	"github.com/rundigitalplatform/rookery/control/rollout"
)

// Update is a Deployment with the ReplicaSets that it owns.
type Update struct {
	*appsv1.Deployment
	Sets []*appsv1.ReplicaSet
	Way  rollout.Way
	// Next is being tried or was taken back, Stable is what it is to replace; both nil: there is no such update.
	Next, Stable *appsv1.ReplicaSet
}

// Read reads that of a Deployment. Its errors are the API's.
func Read(ctx context.Context, api kubernetes.Interface, namespace, name string) (u Update, err error) {
	if u.Deployment, err = api.AppsV1().Deployments(namespace).Get(ctx, name, metav1.GetOptions{}); err != nil {
		return u, err
	}
	own := metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(u.Spec.Selector)}
	list, err := api.AppsV1().ReplicaSets(namespace).List(ctx, own)
	if err != nil {
		return u, err
	}
	for i := range list.Items {
		if metav1.IsControlledBy(&list.Items[i], u.Deployment) {
			u.Sets = append(u.Sets, &list.Items[i])
		}
	}
	u.Way, _ = rollout.ParseWay(u.Annotations) // the leader tells the error, and makes a rolling update
	u.Next, u.Stable = rollout.Attempt(u.Deployment, u.Sets, u.Way)
	return u, nil
}

func (u Update) underWay() bool { return rollout.UnderWay(u.Deployment, u.Sets, u.Way) != nil }

// DryRun says how far a change gets.
type DryRun int

// The values are those of kubectl's --dry-run.
const (
	DryRunNone DryRun = iota
	DryRunClient
	DryRunServer
)

// Client changes updates.
type Client struct {
	API     kubernetes.Interface
	Manager string // of the fields that it writes
	DryRun  DryRun
	// Expect, if it is set, sees an update before each attempt to change it. Its error is returned as it is.
	Expect func(Update) error
}

// Do carries out a verb. It returns the Deployment, and a few words that say what was done. If the verb does not apply,
// the error is a [Refusal].
func (c Client) Do(ctx context.Context, verb Verb, namespace, name string) (*appsv1.Deployment, string, error) {
	var u Update
	var todo change
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() (err error) {
		if u, err = c.read(ctx, namespace, name); err != nil {
			return err
		}
		if todo, err = verb.decide(u, rollout.MarkOf(u.Next)); err != nil {
			return fmt.Errorf("deployments.apps %q %w", u.Name, err)
		}
		if todo.mark == nil {
			return nil
		}
		return c.write(ctx, u.Next, todo.mark)
	})
	if err == nil && todo.paused != nil {
		u.Deployment, err = c.setPaused(ctx, u.Deployment, *todo.paused)
	}
	return u.Deployment, todo.done, err
}

// TakeBack begins an undo: it gives all new connections to the stable version before any pod ends, and returns its
// revision; 0: no update is under way.
func (c Client) TakeBack(ctx context.Context, namespace, name string) (revision int64, err error) {
	err = retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		u, err := c.read(ctx, namespace, name)
		if revision = 0; err != nil || u.Next == nil {
			return err
		}
		if revision, err = deploymentutil.Revision(u.Stable); err != nil {
			return fmt.Errorf("read the revision of replica set %s: %w", u.Stable.Name, err)
		}
		// After the steps the stable version has too few pods for all connections.
		m := rollout.MarkOf(u.Next)
		if m.Undone != "" || m.Passed || m.Served || len(u.Way.Steps) == 0 {
			return nil
		}
		takeBack(m)
		return c.write(ctx, u.Next, m)
	})
	return revision, err
}

func (c Client) read(ctx context.Context, namespace, name string) (Update, error) {
	u, err := Read(ctx, c.API, namespace, name)
	if err == nil && c.Expect != nil {
		err = c.Expect(u)
	}
	return u, err
}

// write stores the mark of the new version. Every peer follows it as it is, before the leader has seen it.
func (c Client) write(ctx context.Context, next *appsv1.ReplicaSet, m *rollout.Mark) error {
	if c.DryRun == DryRunClient {
		return nil
	}
	set, role := next.DeepCopy(), next.Labels[rollout.TrafficLabel]
	if m.Undone != "" {
		role = rollout.TrafficOld
	}
	rollout.Write(set, m, role)
	o := metav1.UpdateOptions{DryRun: c.onServer(), FieldManager: c.Manager}
	_, err := c.API.AppsV1().ReplicaSets(set.Namespace).Update(ctx, set, o)
	return err
}

func (c Client) setPaused(ctx context.Context, d *appsv1.Deployment, paused bool) (*appsv1.Deployment, error) {
	if c.DryRun == DryRunClient {
		d.Spec.Paused = paused
		return d, nil
	}
	patch := `{"spec":{"paused":null}}` // as kubectl: then nobody owns the field
	if paused {
		patch = `{"spec":{"paused":true}}`
	}
	o := metav1.PatchOptions{DryRun: c.onServer(), FieldManager: c.Manager}
	return c.API.AppsV1().Deployments(d.Namespace).Patch(ctx, d.Name, types.StrategicMergePatchType, []byte(patch), o)
}

func (c Client) onServer() []string {
	if c.DryRun == DryRunServer {
		return []string{metav1.DryRunAll}
	}
	return nil
}
