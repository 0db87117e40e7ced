package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/internal/pointers"
)

// Await returns when all containers of these services, or of all, have ended. It calls exited for each that does.
func (p *Project) Await(ctx context.Context, services []string, exited func(container.Container)) error {
	var left map[string]container.Container // by ID, as last seen
	return p.until(ctx, func(s *snapshot) (bool, error) {
		now := map[string]container.Container{}
		for _, c := range s.containers(services) {
			now[c.ID] = c
		}
		if left == nil {
			left = maps.Clone(now)
			// Those of earlier calls of `run` have nothing to do with this.
			if maps.DeleteFunc(left, func(_ string, c container.Container) bool { return c.OneOff && c.Final }); len(left) == 0 {
				return false, fmt.Errorf("no containers for project %q: `rookery compose up -d` makes them", p.Name)
			}
		}
		for _, id := range slices.Sorted(maps.Keys(left)) {
			c, exists := now[id]
			switch {
			case !exists:
				return false, fmt.Errorf("container %s was removed before its exit code was seen", left[id].Name)
			case c.Final || c.State == container.Restarting || c.State == container.Exited && !c.Pending:
				exited(c)
				delete(left, id)
			}
		}
		return len(left) == 0, nil
	})
}

// Attach connects streams to the first process of a container, until that ends or ctx does. It leaves out those that the
// container does not have. If it has ended with another code than 0, the error is an [*ExitError].
func (p *Project) Attach(ctx context.Context, c container.Container, streams Streams) error {
	stdin, tty := c.Spec.Stdin, c.Spec.TTY
	if streams.Tty = tty; !stdin {
		streams.Stdin = nil
	}
	if tty {
		streams.Stderr = nil
	}
	err := p.stream(ctx, c.PodName(), "attach", streams, &v1.PodAttachOptions{
		Container: c.Spec.Name, Stdin: streams.Stdin != nil, Stdout: true, Stderr: !tty, TTY: tty,
	})
	if err != nil {
		return fmt.Errorf("attach to %s: %w", c.Name, err)
	}
	code, began := 0, time.Now()
	err = p.until(ctx, func(s *snapshot) (bool, error) { // the end of the input ends the streams too
		now := first(pointers.To(s.containers([]string{c.Service})), func(other *container.Container) bool { return other.ID == c.ID })
		if now != nil && now.Run == c.Run && !now.Active() {
			code = now.ExitCode
		}
		return now == nil || now.Run != c.Run || !now.Runs() || time.Since(began) > tellAfter, nil
	})
	return cmp.Or(err, Exit(code))
}
