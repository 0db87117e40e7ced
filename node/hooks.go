package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// maxExecOutput is how much output of a probe or hook is kept.
const maxExecOutput = 10 << 10

// hooks runs lifecycle hooks, and the commands of probes, in one running container. Its methods block.
type hooks struct {
	podContext
	container *v1.Container
	id        string
	podIP     string
}

func (s *podState) hooks(c *v1.Container, id string) hooks {
	return hooks{s.podContext, c, id, s.setup.podIP()}
}

// handle runs a handler of the container's spec until it ends or ctx does. The handler may be nil.
func (h hooks) handle(ctx context.Context, handler *v1.LifecycleHandler) error {
	switch {
	case handler == nil:
	case handler.Exec != nil:
		code, output, err := h.exec(ctx, handler.Exec.Command, 0)
		if err == nil && code != 0 {
			err = fmt.Errorf("command %q exited with %d: %s", handler.Exec.Command, code, bytes.TrimSpace(output))
		}
		return err
	case handler.HTTPGet != nil:
		return h.a.prober.HTTPGet(ctx, h.container, h.podIP, handler.HTTPGet)
	case handler.Sleep != nil:
		backoff.Sleep(ctx, time.Duration(handler.Sleep.Seconds)*time.Second)
	case handler.TCPSocket != nil:
		return errors.New("tcpSocket is not a lifecycle handler; use exec, httpGet or sleep")
	}
	return nil
}

// exec runs a command for at most that long; 0: until ctx ends.
func (h hooks) exec(ctx context.Context, command []string, timeout time.Duration) (int, []byte, error) {
	var out limited
	code, err := h.a.cfg.Runtime.Exec(ctx, h.id, runtime.ExecOptions{
		Command: command, Timeout: timeout, ReferencePrefix: podoptions.SecretPrefix,
		Streams: runtime.Streams{Stdout: &out, Stderr: &out},
	})
	return code, out.bytes(), err
}

// runAll runs hooks of the container's options in order, until one fails. The error is that of the result.
func (h hooks) runAll(ctx context.Context, list []podoptions.Hook) (result podoptions.HookResult, _ error) {
	const reported = 1000 // bytes of output, which every peer stores
	var out limited
	for _, hook := range list {
		exec, err := spec.Exec(h.pod, h.options, h.container, hook.Exec.Command(hook.Command))
		if err == nil {
			exec.Streams, exec.ReferencePrefix = runtime.Streams{Stdout: &out, Stderr: &out}, podoptions.SecretPrefix
			result.ExitCode, err = h.a.cfg.Runtime.Exec(ctx, h.id, exec)
		}
		if err != nil {
			result.Error = fmt.Sprintf("%.*v", reported, err)
		}
		if result.Err() != nil {
			break
		}
	}
	result.Output = strings.ToValidUTF8(fmt.Sprintf("%.*s", reported, out.bytes()), "?")
	return result, result.Err()
}
