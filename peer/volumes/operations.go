package volumes

import (
	"context"
	"io"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/internal/operation"
	"github.com/rundigitalplatform/rookery/internal/operation/executor"
	"github.com/rundigitalplatform/rookery/volume"
)

// execute carries out an inline operation. One that locks no claim is not stored, and so needs no quorum.
func (v *Volumes) execute(ctx context.Context, op operation.Operation, plan executor.Plan) error {
	if v.cfg.Operations == nil || len(op.Claims) == 0 {
		return executor.Execute(ctx, executor.Unstored(io.Discard), plan)
	}
	return v.cfg.Operations.Do(ctx, v.log, op, plan)
}

// fill imports an archive into a volume of this peer. The files of a backup are a step of their restore, which has the
// lock already.
func (v *Volumes) fill(ctx context.Context, name string, archive io.Reader) error {
	pv, err := v.Client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	record := volume.RecordOf(pv, nil)
	if record.Claim == "" || record.Awaiting && !record.Importing {
		return v.Files.Fill(ctx, name, archive)
	}
	op := operation.New(operation.Import, "Import files into "+record.Claim, nil, record.Claim)
	op.Irrevocable = "end the command that sends the files instead"
	if sender, known := request.UserFrom(ctx); known {
		op.User = sender.GetName()
	}
	return v.execute(ctx, op, executor.Plan{Commit: func(ctx context.Context, _ *executor.Run) error {
		err := v.Files.Fill(ctx, name, archive)
		if apierrors.IsConflict(err) { // the archive cannot be read twice
			return executor.Gone("%v: try again", err)
		}
		return err
	}})
}
