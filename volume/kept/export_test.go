package kept

import (
	"context"
	"fmt"
	"io"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
)

// Peers are asked what the Kubernetes API does not have.
type Peers interface {
	Promotion(ctx context.Context, volume string) (inventory.Promotion, error)
	// Discard deletes kept data. It is refused while a volume still needs the data.
	Discard(ctx context.Context, id string) error
}

// Restore brings back the kept data of one ID: call [Restore.Plan], then [Restore.Run], each once. All exported fields
// are required. It works in the caller's process; `rookery volumes restore` has the leader do the same.
type Restore struct {
	API   kubernetes.Interface
	Peers Peers
	Out   io.Writer // is told the plan and each step, for a person

	plan rewind.Plan
}

// Plan decides what becomes of the kept data with one ID, tells Out, and changes nothing. only picks the data of one
// claim; "": all. as is the new claim that gets it; "": its own. Both are NAME or NAMESPACE/NAME.
func (r *Restore) Plan(ctx context.Context, items []inventory.Kept, only, as string) (err error) {
	r.plan, err = r.restorer(ctx).PlanKept(ctx, items, only, as)
	r.say(r.plan.Notes)
	return err
}

// Mention names what was set aside together with the plan's data: an application may need it too.
func (r *Restore) Mention(others []inventory.Kept) { r.say(r.plan.LeftOut(others)) }

// Replaces tells whether the plan replaces the data of a claim that exists. A new claim changes nothing that there is.
func (r *Restore) Replaces() bool {
	_, replaced := r.Claims()
	return len(replaced) > 0
}

// Claims are those that the plan creates and those whose data it replaces, as NAMESPACE/NAME.
func (r *Restore) Claims() (created, replaced []string) { return r.plan.Claims() }

// Run carries the plan out, and returns when the claims have the data.
func (r *Restore) Run(ctx context.Context) error {
	return executor.Execute(ctx, executor.Unstored(r.Out), r.restorer(ctx).Steps(r.plan))
}

func (r *Restore) restorer(ctx context.Context) rewind.Restorer {
	alive := func(peer string) bool {
		_, err := claims.ReadyNode(context.WithoutCancel(ctx), r.API, peer)
		return err == nil
	}
	return rewind.Restorer{Volumes: rewind.Volumes{API: r.API, Alive: alive}, Keeper: r.Peers}
}

func (r *Restore) say(notes []string) {
	for _, note := range notes {
		fmt.Fprintln(r.Out, note)
	}
}
