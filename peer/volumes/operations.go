package volumes

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// execute carries out an inline operation. One that locks no claim is not stored, and so needs no quorum.
func (v *Volumes) execute(ctx context.Context, op operation.Operation, plan executor.Plan) error {
	if v.cfg.Operations == nil || len(op.Claims) == 0 {
		return executor.Execute(ctx, executor.Unstored(io.Discard), plan)
	}
	return v.cfg.Operations.Do(ctx, v.log, op, plan)
}

func (v *Volumes) locked(claims ...string) bool {
	return v.cfg.Locked != nil && v.cfg.Locked(claims...)
}

// Vacate is that of [executor.Journal]. It asks the living peers that have a folder of one of the claims.
func (v *Volumes) Vacate(ctx context.Context, claims []string) (waits string, err error) {
	cached, asked := v.cfg.API.Informers().Core().V1().PersistentVolumeClaims().Lister(), map[string]bool{}
	for _, key := range claims {
		namespace, name := claimref.Split(key, "")
		if claim, err := cached.PersistentVolumeClaims(namespace).Get(name); err == nil { // else it is gone
			asked[folder.StatusOf(claim).Peer] = true
		}
	}
	for _, peer := range slices.Sorted(maps.Keys(asked)) {
		if peer != v.cfg.Self && !v.cfg.Peers()[peer].Alive {
			continue
		}
		if waits, err = v.Copier.Vacate(ctx, peer, claims); err != nil {
			return "", fmt.Errorf("ask %s for open files in live folders: %w", peer, err)
		} else if waits != "" {
			break
		}
	}
	return waits, nil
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
	op := operation.New(operation.Import, "Import files into "+record.Shown(), nil, record.Claim)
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
