package storage

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/peer/caller"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/kept"
)

// restoreTime is the default of `rookery volumes restore --timeout`.
const restoreTime = 10 * time.Minute

// keptIn lists the kept data of a namespace, for those who may list its claims.
func (s *Server) keptIn(r *http.Request) (any, error) {
	name := r.PathValue("namespace")
	right := authorizationv1.ResourceAttributes{Namespace: name, Verb: "list", Resource: "persistentvolumeclaims"}
	if err := s.cfg.Caller.Allowed(r, right); err != nil {
		return nil, err
	}
	client, err := s.client(r)
	if err != nil {
		return nil, err
	}
	namespace, err := client.CoreV1().Namespaces().Get(r.Context(), name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	all, err := s.cfg.Volumes.Kept(r.Context())
	return narrow(all, name, namespace.CreationTimestamp.Time), err
}

// narrow leaves the data of a namespace that was created at a time: an earlier one of that name may have been somebody
// else's. Why a peer does not answer is left out too, since that has its addresses.
func narrow(all inventory.KeptData, namespace string, created time.Time) inventory.KeptData {
	own := inventory.KeptData{Items: []inventory.Kept{}, Unasked: map[string]string{}}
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

// keptRequest has the flags of `rookery volumes restore`.
type keptRequest struct {
	Claim string `json:"claim"`
	As    string `json:"as"`
	// Replace are the claims (NAMESPACE/NAME) whose data the person has agreed to replace. No other's is.
	Replace []string `json:"replace"`
	DryRun  bool     `json:"dryRun"`
}

// keptPlan is the answer to a dry run.
type keptPlan struct {
	Created  []string `json:"created"`
	Replaced []string `json:"replaced"`
	Notes    []string `json:"notes"`
}

func (s *Server) restoreKept(r *http.Request) (any, error) {
	var body keptRequest
	if err := caller.Read(r, &body); err != nil {
		return nil, err
	}
	restore, plan, err := s.planKept(r, body)
	if err != nil || body.DryRun {
		return plan, err
	}
	for _, claim := range plan.Replaced {
		if !slices.Contains(body.Replace, claim) {
			return nil, refused(fmt.Errorf("claim %s exists, and replacing its data was not agreed to: "+
				"look at the plan again, or restore under another name", claim))
		}
	}
	claims := slices.Concat(plan.Created, plan.Replaced)
	return s.tasks.start(caller.User(r), job{
		title: "Restore " + strings.Join(claims, ", "), claims: claims, limit: restoreTime,
		locks: []string{"kept " + r.PathValue("id")},
		run: func(ctx context.Context, t *task) error {
			restore.Out = t
			return restore.Run(ctx)
		},
	})
}

func (s *Server) planKept(r *http.Request, body keptRequest) (_ *kept.Restore, plan keptPlan, _ error) {
	client, err := s.client(r)
	if err != nil {
		return nil, plan, err
	}
	all, err := s.cfg.Volumes.Kept(r.Context())
	if err != nil {
		return nil, plan, fmt.Errorf("list kept data: %w", err)
	}
	items, others, err := kept.Find(all.Items, r.PathValue("id"))
	if err != nil {
		return nil, plan, caller.Errorf(http.StatusNotFound, "%w", err)
	}
	var notes strings.Builder
	restore := &kept.Restore{API: client, Peers: s.peers(), Out: &notes}
	if err := restore.Plan(r.Context(), items, body.Claim, body.As); err != nil {
		return nil, plan, refused(err)
	}
	restore.Mention(others)
	for _, peer := range slices.Sorted(maps.Keys(all.Unasked)) {
		fmt.Fprintf(&notes, "What %s keeps is not known, and may be newer: %s.\n", peer, all.Unasked[peer])
	}
	plan.Created, plan.Replaced = restore.Claims()
	plan.Notes = lines(notes.String())
	return restore, plan, nil
}
