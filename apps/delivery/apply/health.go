package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// Ailment is why an Item is not healthy.
type Ailment struct {
	delivery.Item
	// Failed is true if waiting will not help.
	Failed bool
	// Progressing is true for a rollout in a timed or manual step, for which no timeout should run.
	Progressing bool
	Why         string
	// Crashed is the workload that Why names, if its containers crash.
	Crashed delivery.Item
}

// verdict is the health of one object. The zero value is healthy.
type verdict struct {
	grade   grade
	why     string
	crashed bool          // its containers crash
	object  delivery.Item // may be a member of a release or a project
}

// grade is ordered, the worst last.
type grade int

const (
	healthy grade = iota
	progressing
	waiting
	failed
)

func worst(all ...verdict) verdict {
	return slices.MaxFunc(append(all, verdict{}), func(a, b verdict) int { return cmp.Compare(a.grade, b.grade) })
}

// Health returns an Ailment for each item that is not healthy. A release or a project has that of its worst object.
// While the Source recovers from an update, Health also replaces the pods of StatefulSets that are stuck in it.
func (a *Applier) Health(ctx context.Context, items []delivery.Item) ([]Ailment, error) {
	p := a.begin()
	ailments := make([]Ailment, len(items))
	err := each(items, func(i int, item delivery.Item) error {
		v, err := p.judgeItem(ctx, item)
		if v.grade != healthy {
			ailments[i] = Ailment{Item: item, Failed: v.grade == failed, Progressing: v.grade == progressing, Why: v.why}
		}
		if v.crashed {
			ailments[i].Crashed = v.object
		}
		return p.about(item, err)
	})
	if err != nil {
		return nil, err
	}
	return filter(ailments, func(a Ailment) bool { return a.Kind != "" }), nil
}

func (p *pass) judgeItem(ctx context.Context, item delivery.Item) (v verdict, _ error) {
	members, state, err := p.members(ctx, item)
	switch {
	case err != nil:
		return v, err
	case state == "":
		return verdict{grade: waiting, why: "does not exist"}, nil
	case is(item, kindRelease) && !isDeployed(state):
		v = verdict{grade: waiting, why: fmt.Sprintf("is %s: see `rookery helm -n %s history %s`", state, item.Namespace, item.Name)}
	}
	for _, member := range members {
		if is(member, kindConfigMap) || is(member, kindSecret) {
			continue
		}
		of, err := p.judge(ctx, member)
		if err != nil {
			return v, err
		}
		if of.object = member; member != item {
			of.why = member.String() + ": " + of.why
		}
		v = worst(v, of)
	}
	return v, nil
}

func (p *pass) judge(ctx context.Context, item delivery.Item) (verdict, error) {
	live, err := p.get(ctx, item)
	if live == nil {
		return verdict{grade: waiting, why: "does not exist"}, err
	}
	switch kindOf(live) {
	case kindDeployment:
		return p.judgeDeployment(ctx, live)
	case kindStatefulSet, kindDaemonSet:
		return p.judgeSet(ctx, live)
	case kindJob:
		return p.judgeJob(ctx, live)
	case kindPod:
		pod, err := typed[corev1.Pod](live.Object)
		return p.judgePod(pod), err
	case kindClaim:
		if text(live, "status", "phase") == string(corev1.ClaimPending) && live.GetDeletionTimestamp() == nil {
			return p.judgePendingClaim(ctx, live)
		}
	case delivery.Kind + "." + delivery.Group:
		return verdict{}, nil // a Source reports on itself, and may be the one that asks
	}
	return computed(live), nil
}

// computed is the verdict of kstatus, the convention of Helm, Flux and most operators.
func computed(live *object) verdict {
	result, err := status.Compute(live)
	switch {
	case err != nil:
		return verdict{grade: waiting, why: "its status cannot be read: " + err.Error()}
	case result.Status == status.CurrentStatus:
		return verdict{}
	case result.Status == status.FailedStatus:
		return verdict{grade: failed, why: cmp.Or(result.Message, "has failed")}
	}
	return verdict{grade: waiting, why: cmp.Or(result.Message, "is not ready")}
}

// judgePendingClaim takes one that waits for its first consumer as healthy. If it has one, that is not.
func (p *pass) judgePendingClaim(ctx context.Context, claim *object) (verdict, error) {
	name := text(claim, "spec", "storageClassName")
	if name == "" {
		return verdict{grade: waiting, why: "is not bound to a volume"}, nil
	}
	class, err := p.api.StorageV1().StorageClasses().Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsForbidden(err):
	case apierrors.IsNotFound(err):
		return verdict{grade: waiting, why: fmt.Sprintf("there is no StorageClass %q: `rookery get storageclasses` lists them", name)}, nil
	case err != nil:
		return verdict{}, err
	case class.VolumeBindingMode == nil || *class.VolumeBindingMode != storagev1.VolumeBindingWaitForFirstConsumer:
		return verdict{grade: waiting, why: "is not bound to a volume"}, nil
	}
	return verdict{}, nil
}
