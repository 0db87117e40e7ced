// Package trial proves that a machine can run pods, by running one: a pod of the restricted security level, made by
// the code that makes every pod. Its container (package guest) reads its mounts, resolves a name, signals a child and
// exceeds its memory limit. It needs no registry, and is no object of the API.
//
// [Run] is one trial, as of `rookery check --pod`. A [Gate] runs it for the agent when the system has changed.
package trial

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// ErrNoProgram says that there is none for the pod's container.
var ErrNoProgram = errors.New("this rookery was built without the program of the trial pod; build it with `make build`")

// Network gives the pod its address; see node.Network.
type Network interface {
	Attach(ctx context.Context, uid string, pid int, ports []v1.ContainerPort) ([]netip.Addr, error)
	Detach(ctx context.Context, uid string) error
}

// Machine is where the pod runs.
type Machine struct {
	Runtime runtime.Runtime
	Mounts  *mounts.Manager
	Host    spec.Host
	Memory  int64 // in bytes
	// Program returns that of cmd/trial.
	Program func() ([]byte, error)
	// Network is nil where no peer runs. Then the pod has no address, and finds its name in /etc/hosts.
	Network       Network
	ClusterDNS    netip.Addr
	ClusterDomain string
}

const (
	// runTime bounds a trial, and removeTime what is removed after it: a slow board takes minutes for its first pod.
	runTime    = 10 * time.Minute
	removeTime = 2 * time.Minute
)

// Run runs the pod and removes it, and first what an interrupted trial has left. One runs at a time on a machine. With
// a result, the error says what could not be removed; without, that the engine is not there or that ctx has ended.
func Run(ctx context.Context, m Machine) (Result, error) {
	limited, cancel := context.WithTimeout(ctx, runTime)
	defer cancel()
	var end ending
	err := m.removePod(limited)
	if err == nil {
		end, err = m.run(limited)
	}
	after, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTime)
	defer cancel()
	left := errors.Join(m.removePod(after), m.removeImage(after))
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, runtime.ErrUnavailable):
		return nil, err
	case err != nil:
		return notStarted(err.Error()), left
	}
	return m.judge(end), left
}

// run takes the steps of the agent, in its order.
func (m Machine) run(ctx context.Context) (ending, error) {
	pod := newPod(m.name())
	image, err := m.loadImage(ctx)
	if err != nil {
		return ending{}, err
	}
	if _, err := m.Mounts.Setup(ctx, pod, spec.PodInfo{}, objects{}); err != nil {
		return ending{}, err
	}
	sandbox, err := m.runSandbox(ctx, pod)
	if err != nil {
		return ending{}, err
	}
	c := &pod.Spec.Containers[0]
	in := spec.Input{Image: image, MemoryCapacity: m.Memory, Host: m.Host}
	if in.Mounts, err = m.Mounts.Mounts(pod, c, mounts.For{}); err != nil {
		return ending{}, err
	}
	container, err := spec.Container(pod, c, in, objects{})
	if err != nil {
		return ending{}, err
	}
	id, err := m.Runtime.CreateContainer(ctx, sandbox.ID, container)
	if err != nil {
		return ending{}, err
	}
	if err := m.Runtime.StartContainer(ctx, id); err != nil {
		return ending{}, err
	}
	return m.wait(ctx, sandbox.ID, id)
}

// name is what the container resolves.
func (m Machine) name() string {
	if m.Network == nil {
		return alias
	}
	return "kubernetes.default.svc." + m.ClusterDomain + "."
}

func (m Machine) runSandbox(ctx context.Context, pod *v1.Pod) (runtime.Sandbox, error) {
	wanted, err := spec.Sandbox(pod, podoptions.Options{}, 0, m.ClusterDomain)
	if err != nil {
		return runtime.Sandbox{}, err
	}
	sandbox, err := m.Runtime.RunSandbox(ctx, wanted)
	if err != nil {
		return sandbox, err
	}
	if m.Network != nil {
		if err := sandbox.WithNetwork(func(pid int) error {
			_, err := m.Network.Attach(ctx, string(UID), pid, nil)
			return err
		}); err != nil {
			return sandbox, err
		}
	}
	return sandbox, m.Mounts.WriteEtc(pod, mounts.Etc{ClusterDNS: m.ClusterDNS, ClusterDomain: m.ClusterDomain})
}

// wait returns when the container has ended.
func (m Machine) wait(ctx context.Context, sandboxID, id string) (ending, error) {
	for pause := 100 * time.Millisecond; ; pause = min(pause*3/2, 2*time.Second) {
		select {
		case <-ctx.Done():
			return ending{}, fmt.Errorf("its container has not ended: %w", ctx.Err())
		case <-time.After(pause):
		}
		sandbox, err := m.Runtime.Inspect(ctx, sandboxID)
		if err != nil {
			return ending{}, err
		}
		if len(sandbox.Containers) == 0 {
			return ending{}, errors.New("its container was removed")
		}
		if c := sandbox.Containers[0]; c.State == runtime.Exited {
			var stdout, stderr bytes.Buffer
			err := m.Runtime.Logs(ctx, id, runtime.LogOptions{}, &stdout, &stderr)
			return ending{code: c.ExitCode, stdout: stdout.String(), stderr: stderr.String()}, err
		}
	}
}

func (m Machine) removePod(ctx context.Context) error {
	sandboxes, err := m.Runtime.List(ctx, map[string]string{spec.LabelPodUID: string(UID)})
	for _, s := range sandboxes {
		err = errors.Join(err, m.Runtime.RemoveSandbox(ctx, s.ID))
	}
	if m.Network != nil {
		err = errors.Join(err, m.Network.Detach(ctx, string(UID)))
	}
	return errors.Join(err, m.Mounts.Cleanup(UID))
}
