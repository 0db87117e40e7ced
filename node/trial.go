package node

import (
	"context"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/node/trial"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Trial is how an agent proves that its machine can run pods; see package trial. The zero value proves nothing.
type Trial struct {
	// File is where it remembers the system on which it has.
	File string
	// Program returns that of the trial pod's container.
	Program func() ([]byte, error)
}

func (a *Agent) newGate() *trial.Gate {
	return trial.NewGate(trial.GateConfig{
		File: a.cfg.Trial.File, Changed: a.node.kick, Log: a.log,
		Try: func(ctx context.Context) (trial.Result, error) {
			defer a.images.Reread(ctx) // its image has come and gone
			return trial.Run(ctx, trial.Machine{
				Runtime: a.cfg.Runtime, Mounts: a.mounts, Host: a.cfg.Host, Memory: a.node.memory(), Program: a.cfg.Trial.Program,
				Network: a.cfg.Network, ClusterDNS: a.cfg.ClusterDNS, ClusterDomain: a.cfg.ClusterDomain,
			})
		},
	})
}

// TryPod runs the trial pod now. The peer takes pods or not by its result.
func (a *Agent) TryPod(ctx context.Context) (trial.Result, error) {
	if a.cfg.Trial.Program == nil {
		return nil, trial.ErrNoProgram
	}
	return a.node.gate.Try(ctx)
}

// Tried is the result of the last trial pod; nil: none was needed since the daemon began.
func (a *Agent) Tried() trial.Result { return a.node.gate.State().Result }

// CannotStart is why no pod starts on this machine any more; "": nothing says so.
func (a *Agent) CannotStart() string {
	if state := a.node.gate.State(); state.Broken {
		return state.Result[0].Found
	}
	return ""
}

// doubtMachine has the trial pod run after a start has failed, once until a container of the pod starts again.
func (s *podState) doubtMachine() {
	if !s.setup.doubted && s.a.cfg.Trial.Program != nil && s.a.cfg.unfit() == "" && !s.leaseLost() {
		s.setup.doubted = s.a.node.gate.Doubt()
	}
}

// inUse tells whether what a pod has on this machine is to stay.
func (a *Agent) inUse(uid types.UID) bool {
	return a.worker(uid) != nil || uid == trial.UID && a.node.gate.State().Running
}

// runsContainers tells whether a container of any pod is known to run.
func (a *Agent) runsContainers() bool {
	return slices.ContainsFunc(a.allWorkers(), func(w *worker) bool {
		s := w.snapshot().sandbox
		return s != nil && slices.ContainsFunc(s.Containers, func(c runtime.Container) bool { return c.State == runtime.Running })
	})
}

// unproven says why the trial keeps a Node from being Ready; empty: it does not. A Node that is Ready stays so during
// a trial, and after a failed one while containers run there: they serve, and may have no other place.
func unproven(state trial.State, ready bool, busy func() bool) string {
	if step, failed := state.Result.Fatal(); failed && !busy() {
		return step.Found
	}
	if state.Pending && !ready {
		return "the trial pod is running: this is the first start on this kernel and Podman"
	}
	return ""
}

func hasCondition(s *v1.NodeStatus, kind v1.NodeConditionType, is v1.ConditionStatus) bool {
	return slices.ContainsFunc(s.Conditions, func(c v1.NodeCondition) bool { return c.Type == kind && c.Status == is })
}

// dropTrialCondition removes the condition that only a Node has whose trial has failed.
func dropTrialCondition(s *v1.NodeStatus) {
	s.Conditions = slices.DeleteFunc(s.Conditions, func(c v1.NodeCondition) bool { return c.Type == placement.TrialFailed })
}
