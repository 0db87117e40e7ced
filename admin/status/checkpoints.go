package status

import (
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// checkpoints are updates that cannot be taken back with their data, and applications that a restore keeps down.
func (c comparison) checkpoints() (all []adminwire.Problem) {
	for _, cp := range c.Checkpoints {
		if p := c.ofCheckpoint(cp); p.What != "" {
			all = append(all, c.about(checkpoint.Kind, cp, p))
		}
	}
	return all
}

func (c comparison) ofCheckpoint(cp *checkpoint.Checkpoint) adminwire.Problem {
	switch status := cp.Status; {
	case status.Phase == checkpoint.Skipped && len(status.Volumes) > 0 && !cp.Blocks() && !c.superseded(cp):
		return adminwire.Problem{
			ID: "skipped", What: reasoned("was not taken, so its update cannot be undone with its data", status.Message),
			Do:   "check its volumes with `rookery volumes` before the next update. " + dismissal(cp),
			Cure: adminwire.Cure{Action: adminwire.CureDelete, Label: "Delete the Checkpoint"},
		}
	case cp.Blocks() && cp.LeaderUndoes() && c.isLast(cp):
		var left []string
		if undone := status.Outcome.Undone; undone != nil {
			left = undone.Left
		}
		return adminwire.Problem{
			ID: "skipped", What: reasoned("was not taken, so its update was not started", status.Message, strings.Join(left, "; ")),
			Do: "check its volumes with `rookery volumes`, and update again. To skip the checkpoint, annotate the workload with `" +
				checkpoint.OptOutAnnotation + "=off` first. " + dismissal(cp),
			Cure: adminwire.Cure{Action: adminwire.CureDelete, Label: "Delete the Checkpoint"},
		}
	case status.Phase == checkpoint.Restoring:
		return adminwire.Problem{
			ID: "restore", Severity: adminwire.Critical, Early: adminwire.Remark, Patience: busyTime,
			What: reasoned("is being restored, and its pods wait", status.Message),
			Do: "wait, or check its volumes with `rookery volumes`. " + command("delete checkpoint", cp) + " aborts the restore, " +
				"which may leave only some claims restored",
		}
	case status.Phase == checkpoint.Held:
		return adminwire.Problem{
			ID: "held", Severity: adminwire.Critical, Early: adminwire.Remark, Patience: busyTime,
			What: reasoned("is restored, and its pods wait until the version from before the update is back", status.Message),
			Do: "run the undo again; or put that version back, and run " +
				command("patch checkpoint", cp, `--type merge -p '{"spec":{"restore":{"release":true}}}'`),
		}
	case cp.Asks():
		return adminwire.Problem{
			ID: "restore", Early: adminwire.Hidden, Patience: settleTime,
			What: "has a restore request that has not started",
			Do: "run the undo again; or withdraw the request: " +
				command("patch checkpoint", cp, `--type merge -p '{"spec":{"restore":null}}'`),
		}
	case status.Phase == checkpoint.Armed && cp.Pending() && status.Message != "":
		return adminwire.Problem{
			ID: "armed", Early: adminwire.Hidden, Patience: settleTime, What: reasoned("could not be taken now", status.Message),
			Do: "check its volumes with `rookery volumes`; if this lasts, its update " +
				map[bool]string{true: "is rolled back", false: "runs without a checkpoint"}[cp.Spec.Required],
		}
	}
	return adminwire.Problem{}
}

// restoring tells whether an undo has stopped a workload on purpose. If that lasts, it is the Checkpoint's problem.
func (c comparison) restoring(w workload) bool {
	return slices.ContainsFunc(c.Checkpoints, func(cp *checkpoint.Checkpoint) bool {
		_, has := cp.Workload(w.Kind, w.GetName())
		return has && cp.Namespace == w.GetNamespace() && (cp.Status.Phase == checkpoint.Restoring || cp.Status.Phase == checkpoint.Held)
	})
}

// superseded tells whether later Checkpoints were taken of all volumes of one that was skipped.
func (c comparison) superseded(skipped *checkpoint.Checkpoint) bool {
	return !slices.ContainsFunc(skipped.Status.Volumes, func(v checkpoint.Volume) bool {
		return !slices.ContainsFunc(c.Checkpoints, func(later *checkpoint.Checkpoint) bool {
			return later.Status.Phase == checkpoint.Taken && skipped.Status.Since.Before(&later.Status.TakenAt) &&
				slices.ContainsFunc(later.Status.Volumes, func(w checkpoint.Volume) bool { return w.Name == v.Name })
		})
	})
}
