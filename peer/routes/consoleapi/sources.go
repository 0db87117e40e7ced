package consoleapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/apps/delivery/manage"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

// removeTimeout bounds the four deletions of a removal, which go on when the request has ended.
const removeTimeout = time.Minute

// RegisterSources adds the routes for `rookery sync undo` and `rookery sync remove` to mux.
func RegisterSources(mux *http.ServeMux, as *caller.Caller) {
	mux.Handle("POST /rookery/v1/namespaces/{namespace}/sources/{name}/undo", onSource(as, undoSource))
	mux.Handle("DELETE /rookery/v1/namespaces/{namespace}/sources/{name}", onSource(as, removeSource))
}

type sourceCommand func(*http.Request, *manage.Client, *delivery.Source) (any, error)

func onSource(as *caller.Caller, do sourceCommand) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var source *delivery.Source
		var answer any
		client, err := manage.New(as.Config(r))
		if err == nil {
			source, err = client.Get(r.Context(), r.PathValue("namespace"), r.PathValue("name"))
		}
		if err == nil {
			answer, err = do(r, client, source)
		}
		reply.JSON(w, answer, err)
	}
}

// sourceUndo says what an undo does.
type sourceUndo struct {
	// From and To are names of revisions, and Digest is that of From.
	From   string `json:"from"`
	To     string `json:"to"`
	Digest string `json:"digest"`
	// DataOnly: the revision was undone before, and only its data goes back.
	DataOnly bool `json:"dataOnly,omitempty"`
	// At is the moment of the data that goes back in the namespaces Restored. That in Kept stays as it is.
	At       metav1.Time `json:"at,omitzero"`
	Restored []string    `json:"restored,omitempty"`
	Kept     []string    `json:"kept,omitempty"`
	// EmptyClaims: a claim that the update has pruned comes back empty, if its data is no longer kept.
	EmptyClaims bool `json:"emptyClaims,omitempty"`
	// ID is that of the request, and of its answer in the Source's status. A dry run has none.
	ID string `json:"id,omitempty"`
}

func undoSource(r *http.Request, client *manage.Client, source *delivery.Source) (any, error) {
	var body struct {
		WithData bool     `json:"withData"`
		DataIn   []string `json:"dataIn"`
		From     string   `json:"from"` // the digest that a dry run has answered
		DryRun   bool     `json:"dryRun"`
	}
	if err := reply.Read(r, &body); err != nil {
		return nil, err
	}
	withData := body.WithData || len(body.DataIn) > 0
	request := delivery.Request{Undo: true, WithData: withData, DataIn: body.DataIn, From: body.From}
	u, err := plan.WouldUndo(source.Status, request)
	if err != nil {
		return nil, reply.Errorf(http.StatusConflict, "%w", err)
	}
	answer := sourceUndo{
		From: u.From.Name, To: u.To.Name, Digest: u.From.Digest, DataOnly: u.DataOnly, At: u.From.DataTime(),
		EmptyClaims: u.BringsEmptyClaims(source),
	}
	for _, checkpoint := range u.From.Checkpoints {
		if slices.Contains(u.Restore, checkpoint) {
			answer.Restored = append(answer.Restored, checkpoint.Namespace)
		} else {
			answer.Kept = append(answer.Kept, checkpoint.Namespace)
		}
	}
	if body.DryRun {
		return answer, nil
	}
	request.From = u.From.Digest
	if err := client.Ask(r.Context(), source, request); err != nil {
		return nil, err
	}
	asked, _ := plan.Pending(source) // as it was just written
	answer.ID = asked.ID
	return answer, nil
}

func removeSource(r *http.Request, client *manage.Client, source *delivery.Source) (any, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), removeTimeout)
	defer cancel()
	err := client.Remove(ctx, source)
	if errors.Is(err, manage.ErrUndoing) {
		return nil, reply.Errorf(http.StatusConflict, "%w", err)
	} else if err != nil {
		return nil, fmt.Errorf("remove the source: %w", err)
	}
	return struct{}{}, nil
}
