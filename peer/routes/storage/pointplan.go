package storage

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
)

// restorePoint plans or begins the restore of a point. Whoever may do that could empty the claims by a pod, too.
func (s *Server) restorePoint(r *http.Request) (any, error) {
	namespace := r.PathValue("namespace")
	for _, right := range []authorizationv1.ResourceAttributes{
		claimRight("list", namespace), claimRight("update", namespace), claimRight("create", namespace),
		{Namespace: namespace, Verb: "create", Resource: "pods"}, {Namespace: namespace, Verb: "delete", Resource: "pods"},
	} {
		if err := s.cfg.Caller.Allowed(r, right); err != nil {
			return nil, err
		}
	}
	var body restorepoint.Request
	if err := reply.Read(r, &body); err != nil {
		return nil, err
	}
	if body.As = strings.TrimPrefix(body.As, namespace+"/"); strings.Contains(body.As, "/") {
		return nil, reply.BadRequest("the new claim has to be in namespace %s: write its name alone", namespace)
	}
	return s.submit(r, func() (op operation.Operation, _ any, _ error) {
		choice, err := s.choose(r, body)
		if err != nil {
			return op, nil, err
		}
		op, plan, err := s.planPoints(r, choice, body.As)
		replaces := slices.ContainsFunc(plan.Steps, func(step restorepoint.Step) bool { return step.Replaces })
		switch {
		case err != nil || body.DryRun:
			return op, plan, err
		case body.Agreed != plan.ID && (replaces || body.Agreed != ""):
			err = refused(errors.New("this plan was not confirmed, or has changed meanwhile: look at it again"))
		}
		return op, nil, err
	})
}

func (s *Server) choose(r *http.Request, body restorepoint.Request) (choice restorepoint.Choice, _ error) {
	inCluster := restorepoint.IsName(body.Point) && !strings.Contains(body.Point, restorepoint.Backup+"/")
	list, saved, err := s.points(r, !inCluster)
	if err != nil {
		return choice, err
	}
	scope, err := s.scope(r)
	if err != nil {
		return choice, err
	}
	scope.Namespace, scope.Aliases = r.PathValue("namespace"), s.cfg.Aliases(saved.Kept...)
	if scope.Claims, err = s.claimsOf(r, body.Of, list.Items); err != nil {
		return choice, err
	}
	if choice, err = restorepoint.Choose(list.Items, scope, body); err != nil {
		told := append([]string{fmt.Sprintf("in namespace %s, %v", r.PathValue("namespace"), err)}, list.Warnings...)
		return choice, refused(errors.New(strings.Join(told, "\n")))
	}
	for _, cp := range saved.Checkpoints {
		chosen := func(v checkpoint.Volume) bool { return slices.Contains(choice.Claims(), v.Claim) }
		if body.As == "" && (cp.Spec.Armed || cp.Undecided()) && slices.ContainsFunc(cp.Status.Volumes, chosen) {
			choice.Notes = append(choice.Notes, fmt.Sprintf("The update of Checkpoint %s is not known to be healthy "+
				"yet, and this restore changes only data. If the new version damages data, roll it back first.", cp.Name))
		}
	}
	choice.Notes = append(choice.Notes, list.Warnings...)
	return choice, nil
}

// scope is that of the request's whole namespace.
func (s *Server) scope(r *http.Request) (scope restorepoint.Scope, _ error) {
	client, err := kubernetes.NewForConfig(s.ownConfig(r))
	if err != nil {
		return scope, err
	}
	pvs, err := client.CoreV1().PersistentVolumes().List(r.Context(), metav1.ListOptions{})
	if err != nil {
		return scope, fmt.Errorf("list volumes: %w", err)
	}
	records := map[string]lifecycle.Record{} // by claim
	for _, pv := range pvs.Items {
		ref := pv.Spec.ClaimRef
		if ref != nil && ref.Namespace == r.PathValue("namespace") && pv.Status.Phase == v1.VolumeBound &&
			volume.Name(&pv) != "" && !claims.Staging(ref.Name) {
			records[ref.Name] = volume.RecordOf(&pv, nil)
		}
	}
	scope.Groups = map[string][]string{}
	names := slices.Sorted(maps.Keys(records))
	for _, claim := range names {
		apart := func(other string) bool { return !slices.Contains(records[claim].Group, records[other].Name) }
		if scope.Groups[claim] = slices.DeleteFunc(slices.Clone(names), apart); records[claim].Local {
			scope.Local = append(scope.Local, claim)
		}
	}
	return scope, nil
}

// planPoints returns the operation for a choice, and what a person is shown of it.
func (s *Server) planPoints(r *http.Request, choice restorepoint.Choice, as string) (
	op operation.Operation, shown restorepoint.Plan, _ error) {
	restorer, err := s.restorer(s.ownConfig(r), nil)
	if err != nil {
		return op, shown, err
	}
	var plan rewind.Plan
	var from, digest []string
	var kept []inventory.Kept
	for _, claim := range choice.Claims() {
		point := choice.Points[claim]
		data := point.Data[claim]
		if point.Kind == restorepoint.Kept && data.Reason != lifecycle.Replaced && !access.IsAdmin(r) {
			return op, shown, reply.Errorf(http.StatusForbidden, "only an administrator may restore %s (%s)", point.Name, point.Reason)
		}
		item, err := restorer.Add(r.Context(), &plan, data, as)
		if op.Claims = append(op.Claims, item.Claim); err != nil {
			return op, shown, refused(err)
		}
		if item.Volume != "" {
			live, err := restorer.API.CoreV1().PersistentVolumeClaims(r.PathValue("namespace")).Get(r.Context(), claim, metav1.GetOptions{})
			if err != nil {
				return op, shown, err
			} else if f := folder.StatusOf(live); f.State == folder.Released {
				plan.Notes = append(plan.Notes, fmt.Sprintf("%s on %s shows the restored data after the next `rookery compose up`.", f.Path, f.Peer))
			}
		}
		if point.Kind == restorepoint.Kept {
			plan.Consume(data.ID, len(point.Claims))
		}
		shown.Steps = append(shown.Steps, restorepoint.Step{
			Claim: claim, Point: point.Name, At: point.At, To: path.Base(item.Claim), Replaces: item.Volume != "",
		})
		from, kept = append(from, point.Name), append(kept, data)
		digest = append(digest, item.Claim, item.Volume, data.Name, data.Snapshot, strconv.FormatBool(item.Away))
	}
	shown.ID, shown.Notes = operation.Digest(digest...), append([]string{}, slices.Concat(choice.Notes, plan.Notes)...)
	aliases := s.cfg.Aliases(kept...)
	for i, step := range shown.Steps {
		shown.Steps[i].Alias = aliases[r.PathValue("namespace")+"/"+step.To]
	}
	return restoreOf(plan, strings.Join(slices.Compact(slices.Sorted(slices.Values(from))), ", ")), shown, nil
}
