package storage

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/kept"
	"github.com/rundigitalplatform/rookery/volume/operation"
)

// keptIn lists the kept data of a namespace, for those who may list its claims.
func (s *Server) keptIn(r *http.Request) (any, error) {
	if err := s.cfg.Caller.Allowed(r, claimRight("list", r.PathValue("namespace"))); err != nil {
		return nil, err
	}
	return s.keptOf(r)
}

// keptOf is what a user of the request's namespace may see.
func (s *Server) keptOf(r *http.Request) (none inventory.KeptData, _ error) {
	client, err := s.client(r)
	if err != nil {
		return none, err
	}
	namespace, err := client.CoreV1().Namespaces().Get(r.Context(), r.PathValue("namespace"), metav1.GetOptions{})
	if err != nil {
		return none, err
	}
	all, err := s.cfg.Volumes.Kept(r.Context())
	return narrow(all, r.PathValue("namespace"), namespace.CreationTimestamp.Time), err
}

func unasked(data inventory.KeptData) (notes []string) {
	for _, peer := range slices.Sorted(maps.Keys(data.Unasked)) {
		notes = append(notes, fmt.Sprintf("The kept data on %s cannot be listed, and may be newer: %s.",
			peer, data.Unasked[peer]))
	}
	return notes
}

// narrow leaves the data of a namespace that was created at a time: an earlier one of that name may have been somebody
// else's. Why a peer does not answer is left out too, since that has its addresses.
func narrow(all inventory.KeptData, namespace string, created time.Time) inventory.KeptData {
	own := inventory.KeptData{Items: []inventory.Kept{}, Unasked: map[string]string{}, Lacking: all.Lacking}
	for _, k := range all.Items {
		if strings.HasPrefix(k.Claim, namespace+"/") && !k.Since.Before(created) {
			own.Items = append(own.Items, k)
		}
	}
	for peer := range all.Unasked {
		own.Unasked[peer] = "it does not answer"
	}
	return own
}

// restoreKept restores by an ID alone, also data of no known claim, and into any namespace.
func (s *Server) restoreKept(r *http.Request) (any, error) {
	var body restorepoint.KeptRequest
	if err := reply.Read(r, &body); err != nil {
		return nil, err
	}
	return s.submit(r, func() (operation.Operation, any, error) {
		op, plan, err := s.planKept(r, body)
		if err != nil || body.DryRun {
			return op, plan, err
		}
		for _, claim := range plan.Replaced {
			if !slices.Contains(body.Replace, claim) {
				return op, nil, refused(fmt.Errorf("claim %s exists, and replacing its data was not confirmed: "+
					"look at the plan again, or restore under another name", s.cfg.Aliases().Name(claim)))
			}
		}
		return op, nil, nil
	})
}

func (s *Server) planKept(r *http.Request, body restorepoint.KeptRequest) (
	op operation.Operation, shown restorepoint.KeptPlan, _ error) {
	restorer, err := s.restorer(s.cfg.Caller.Config(r), nil)
	if err != nil {
		return op, shown, err
	}
	all, err := s.cfg.Volumes.Kept(r.Context())
	if err != nil {
		return op, shown, fmt.Errorf("list kept data: %w", err)
	}
	items, others, err := kept.Find(all.Items, r.PathValue("id"))
	if err != nil {
		return op, shown, reply.Errorf(http.StatusNotFound, "%s", strings.Join(append([]string{err.Error()}, unasked(all)...), "\n"))
	}
	plan, err := restorer.PlanKept(r.Context(), items, body.Claim, body.As)
	if err != nil {
		op.Claims = []string{cmp.Or(body.As, items[0].Claim)}
		return op, shown, refused(err)
	}
	shown.Created, shown.Replaced = plan.Claims()
	shown.Notes = append([]string{}, slices.Concat(plan.Notes, plan.LeftOut(others), unasked(all))...)
	return restoreOf(plan, restorepoint.Kept+"/"+items[0].ID), shown, nil
}
