// Package probe runs the startup, liveness and readiness probes of one container.
//
// A Set has one timer per probe and reports each change of its verdict; what
// follows from a verdict is for package node, which calls it, to decide.
package probe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/probe"
	grpcprobe "k8s.io/kubernetes/pkg/probe/grpc"
	httpprobe "k8s.io/kubernetes/pkg/probe/http"
	tcpprobe "k8s.io/kubernetes/pkg/probe/tcp"
	"k8s.io/kubernetes/third_party/forked/golang/expansion"

	"github.com/rundigitalplatform/rookery/node/spec/expand"
)

// Exec runs a command in the container and returns its exit code and output. A command that runs for
// longer than timeout, from when it runs, is killed; the error is context.DeadlineExceeded.
type Exec func(ctx context.Context, command []string, timeout time.Duration) (code int, output []byte, err error)

// Prober does single probes. It may be used concurrently.
type Prober struct {
	http httpProber
	tcp  tcpprobe.Prober
	grpc grpcprobe.Prober
}

// NewProber returns a prober. Certificates of probed servers are not checked, and
// redirects to other hosts not followed, as in kubelet.
func NewProber() *Prober {
	return &Prober{
		http: newHTTPProber(),
		tcp:  tcpprobe.New(),
		grpc: grpcprobe.New(),
	}
}

// maxOutput is how much of a probe's output goes into an event.
const maxOutput = 1 << 10

// Once probes one time. A failure has a message, and so has a success with a remark. An error says that the probe could not be carried
// out, which tells nothing of the container.
func (p *Prober) Once(ctx context.Context, c *v1.Container, podIP string, spec *v1.Probe, exec Exec) (ok bool, message string, err error) {
	timeout := max(time.Duration(spec.TimeoutSeconds)*time.Second, time.Second)
	result, output, err := p.once(ctx, c, podIP, spec, exec, timeout)
	if err != nil {
		return false, "", err
	}
	if len(output) > maxOutput {
		output = output[:maxOutput]
	}
	if result == probe.Success {
		output = ""
	}
	return result == probe.Success || result == probe.Warning, output, nil
}

func (p *Prober) once(ctx context.Context, c *v1.Container, podIP string, spec *v1.Probe, exec Exec, timeout time.Duration) (probe.Result, string, error) {
	switch {
	case spec.Exec != nil:
		command, err := expanded(spec.Exec.Command, c.Env)
		if err != nil {
			return probe.Unknown, "", err
		}
		return runExec(ctx, command, exec, timeout)
	case spec.HTTPGet != nil:
		req, err := httpprobe.NewRequestForHTTPGetAction(spec.HTTPGet, c, podIP, "probe")
		if err != nil {
			return probe.Unknown, "", fmt.Errorf("make request: %w", err)
		}
		return p.http.Probe(ctx, req, timeout)
	case spec.TCPSocket != nil:
		port, err := probe.ResolveContainerPort(spec.TCPSocket.Port, c)
		if err != nil {
			return probe.Unknown, "", fmt.Errorf("resolve port: %w", err)
		}
		host := spec.TCPSocket.Host
		if host == "" {
			host = podIP
		}
		return p.tcp.Probe(host, port, timeout)
	case spec.GRPC != nil:
		service := ""
		if spec.GRPC.Service != nil {
			service = *spec.GRPC.Service
		}
		return p.grpc.Probe(podIP, service, int(spec.GRPC.Port), timeout, grpcprobe.ProbeOptions{})
	}
	return probe.Unknown, "", fmt.Errorf("the probe names no exec, httpGet, tcpSocket or grpc")
}

// expanded puts the values into a command that the container's environment has as they are, as in kubelet.
func expanded(command []string, env []v1.EnvVar) ([]string, error) {
	values := map[string]string{}
	for _, v := range env {
		values[v.Name] = v.Value
	}
	var budget expand.Budget
	out := make([]string, len(command))
	for i, word := range command {
		out[i] = budget.Text(word, expansion.MappingFuncFor(values))
	}
	return out, budget.Err()
}

func runExec(ctx context.Context, command []string, exec Exec, timeout time.Duration) (probe.Result, string, error) {
	code, output, err := exec(ctx, command, timeout)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return probe.Failure, fmt.Sprintf("command timed out: %q timed out after %s", command, timeout), nil
	}
	if err != nil {
		return probe.Unknown, "", err
	}
	output = bytes.TrimSpace(output)
	if code != 0 {
		return probe.Failure, string(output), nil
	}
	return probe.Success, string(output), nil
}

// HTTPGet does the httpGet of a lifecycle hook. As in kubelet it succeeds with any answer. It takes a
// minute at most where ctx has no deadline.
func (p *Prober) HTTPGet(ctx context.Context, c *v1.Container, podIP string, action *v1.HTTPGetAction) error {
	req, err := httpprobe.NewRequestForHTTPGetAction(action, c, podIP, "lifecycle")
	if err != nil {
		return fmt.Errorf("make request: %w", err)
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Minute)
		defer cancel()
	}
	return p.http.Answered(ctx, req)
}
