package promote

import (
	"context"
	"io"

	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Run asks for the promotion in the caller's process, without a lock, and waits for it. What has not happened by then is
// taken back.
func (p Promoter) Run(ctx context.Context, plan Plan, out io.Writer) error {
	return executor.Execute(ctx, executor.Unstored(out), p.Steps(plan))
}
