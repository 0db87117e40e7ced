package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/pointers"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Steps returns the plan of a Node's request, for the daemon. It evicts the pods that the request names, each as soon as
// its volumes are copied, and mirrors in the request what they wait for. What is refused is tried again, as by kubectl.
// read returns what the cluster has, which may be a little old.
func Steps(api kubernetes.Interface, request operation.Request, read func(context.Context) (State, error)) executor.Plan {
	s := steps{request, Scope{Nodes: []string{request.Name}}, api, read}
	return executor.Plan{API: api, Batch: s.advance, Release: s.release, HandlesCancel: true, Retries: true}
}

type steps struct {
	operation.Request
	scope Scope
	api   kubernetes.Interface
	read  func(context.Context) (State, error)
}

// asked returns the Node with the request of this drain, or why that is over.
func (s steps) asked(ctx context.Context, run *executor.Run) (*v1.Node, *Request, error) {
	node, err := s.api.CoreV1().Nodes().Get(ctx, s.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil, executor.Gone("%s was removed", s.Name)
	} else if err != nil {
		return nil, nil, err
	}
	request, err := RequestOf(node)
	switch {
	case err != nil:
		err = executor.Gone("%v", err)
	case !node.Spec.Unschedulable:
		err = fmt.Errorf("%w: %s was uncordoned", operation.ErrCalledOff, s.Name)
	case request == nil || request.Cancelled:
		err = fmt.Errorf("%w. %s stays cordoned until `rookery uncordon %[2]s`", operation.ErrCalledOff, s.Name)
	case request.ID() != s.ID:
		err = fmt.Errorf("%w: a later drain has superseded it", operation.ErrCalledOff)
	case run.Cancelled() != nil:
		request.Cancelled = true
		err = cmp.Or(Record(ctx, s.api, node, request), executor.ErrPending)
	}
	return node, request, err
}

func (s steps) advance(ctx context.Context, run *executor.Run) error {
	node, request, err := s.asked(ctx, run)
	if err != nil {
		return err
	}
	state, err := s.read(ctx)
	if err != nil {
		return err
	}
	left := request.Left(s.Name, state.Pods)
	free, refused := s.claims(run, request, state)
	if len(left) > 0 || !request.Accepted {
		if err := run.Lock(free...); err != nil {
			return err
		}
	}
	copying, failures := s.scope.copyAhead(ctx, run, state, unhindered(request.Pods, refused), refused)
	s.vacate(ctx, run, request, state, refused)
	step := operation.Commit
	if len(copying) > 0 {
		step = operation.CopyAhead
	} else if len(left) > 0 {
		step = operation.StopPods
	}
	if err := run.Enter(step); err != nil {
		return err
	}
	for _, pod := range left {
		if refused[pod.UID] != "" {
			continue
		}
		if err := run.Stop(ctx, &pod, executor.Stopping{Delete: request.Delete, Grace: request.Grace}); err != nil {
			refused[pod.UID] = refusalOf(err)
		}
	}
	if !request.Accepted || !maps.Equal(refused, request.Refused) {
		request.Accepted, request.Refused = true, refused
		failures = errors.Join(failures, Record(ctx, s.api, node, request))
	}
	if failures != nil {
		return failures
	}
	report, err := Read(ctx, s.api, node, request, nil) // state is too old to end by
	if err != nil {
		return err
	}
	return s.judge(run, report, copying, isReady(*node))
}

// claims returns the replicated claims on the node that no other operation has. locked says for which one the pods of
// the others wait.
func (s steps) claims(run *executor.Run, request *Request, state State) (free []string, locked map[types.UID]string) {
	locked = map[types.UID]string{}
	for _, pv := range pointers.To(state.Volumes) {
		ref := pv.Spec.ClaimRef
		if ref == nil || volume.Kind(pv) != volume.KindReplicated || volume.Home(pv) != s.Name {
			continue
		}
		busy := run.Conflict(ref.Namespace + "/" + ref.Name)
		if busy == nil {
			free = append(free, ref.Namespace+"/"+ref.Name)
			continue
		}
		for _, pod := range pointers.To(state.Pods) {
			if slices.Contains(request.Pods, pod.UID) && claimref.Uses(pod, ref.Namespace, ref.Name) {
				locked[pod.UID] = max(locked[pod.UID], refusalOf(busy))
			}
		}
	}
	slices.Sort(free)
	return free, locked
}

// vacate adds to refused the pods, and the volumes without any, whose live folders have open files.
func (s steps) vacate(ctx context.Context, run *executor.Run, request *Request, state State, refused map[types.UID]string) {
	groups := s.scope.groups(state, unhindered(request.Pods, refused))
	for _, pv := range pointers.To(state.Volumes) {
		if s.scope.Has(pv) && volume.Kind(pv) == volume.KindReplicated && len(usersAtHome(pv, state.Pods)) == 0 {
			groups = append(groups, group{volumes: []*v1.PersistentVolume{pv}})
		}
	}
	for _, g := range groups {
		var claims []string
		for _, pv := range g.volumes {
			claims = append(claims, volume.RecordOf(pv, nil).Claim)
		}
		err := run.Vacate(ctx, claims...)
		if err == nil {
			continue
		} else if len(g.pods) == 0 {
			refused[g.volumes[0].UID] = refusalOf(err)
		}
		for _, pod := range g.pods {
			refused[pod.UID] = refusalOf(err)
		}
	}
}

// judge ends a drain when nothing more leaves by itself: on a node that is away, once all pods are evicted.
func (s steps) judge(run *executor.Run, report Report, copying []types.UID, ready bool) error {
	var hindrances []string
	evicted := true
	for _, pod := range report.Pods {
		name := pod.Namespace + "/" + pod.Name
		switch {
		case pod.Outlook == Stays:
		case slices.Contains(copying, pod.UID) && !pod.Terminating:
			run.Say("Pod %s: %s.", name, pod.Why)
		case pod.Why != "":
			hindrances = append(hindrances, "pod "+name+": "+pod.Why)
		case pod.Terminating:
			run.Say("Pod %s ends.", name)
		}
		evicted = evicted && (pod.Terminating || pod.Outlook != Leaves)
	}
	for _, v := range report.Volumes {
		if v.Outlook != Stays && v.Why != "" {
			hindrances = append(hindrances, v.Title()+": "+v.Why)
		}
	}
	switch {
	case report.Phase == Drained:
		run.Say("%s is drained.", s.Name)
		return nil
	case report.Phase == Blocked || evicted && !ready:
		return executor.Gone("the drain is not complete: %s", strings.Join(hindrances, "; "))
	case len(hindrances) > 0:
		return executor.NotNow("%s", strings.Join(hindrances, "; "))
	}
	return executor.ErrPending
}

// release takes the targets of a withdrawn request back, and removes it, so that the next cordon is no drain.
func (s steps) release(ctx context.Context, run *executor.Run, failure error) error {
	node, err := s.api.CoreV1().Nodes().Get(ctx, s.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return failure
	} else if err != nil {
		return err
	}
	request, withdrawn := Recorded(node)
	if !withdrawn || request.ID() != s.ID {
		return failure
	}
	state, err := s.read(ctx)
	if err != nil {
		return err
	}
	pvs, err := s.api.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{}) // state may lack the newest target
	if err != nil {
		return err
	}
	state.Volumes = pvs.Items
	_, locked := s.claims(run, &request, state)
	if err := s.scope.callOff(ctx, run, state, unhindered(request.Pods, locked)); err != nil {
		return err
	}
	return cmp.Or(Record(ctx, s.api, node, nil), failure)
}

func unhindered(pods []types.UID, reasons map[types.UID]string) []types.UID {
	return slices.DeleteFunc(slices.Clone(pods), func(pod types.UID) bool { return reasons[pod] != "" })
}

// refusalOf is the reason of a refused eviction, short enough for an annotation to have one for each pod of a node.
func refusalOf(err error) string {
	const longest = 300
	text := err.Error()
	if cause, ok := apierrors.StatusCause(err, policyv1.DisruptionBudgetCause); ok {
		text = cause.Message
	}
	return printable.Cut(text, longest)
}
