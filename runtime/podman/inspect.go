package podman

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/containers/podman/v4/libpod/define"
	"github.com/containers/podman/v4/pkg/bindings"
	"github.com/containers/podman/v4/pkg/bindings/pods"
	"github.com/containers/podman/v4/pkg/domain/entities"
	"github.com/containers/podman/v4/pkg/signal"
)

// inspection is what Podman says of a container.
type inspection struct {
	define.InspectContainerData
	Config *configuration
}

// logPath is empty if the container has another log driver than ours.
func (c *inspection) logPath() string {
	if c.HostConfig == nil || c.HostConfig.LogConfig == nil || c.HostConfig.LogConfig.Type != logDriver {
		return ""
	}
	return c.HostConfig.LogConfig.Path
}

// configuration is the part of a container's that is of use here. The type of the bindings does not
// read what Podman 5.0 says: an entrypoint that is a list, and a stop signal with a name.
type configuration struct {
	OpenStdin, Tty bool
	Labels         map[string]string
	StopSignal     stopSignal
}

// stopSignal is the name or number of a signal.
type stopSignal string

// UnmarshalJSON implements json.Unmarshaler.
func (s *stopSignal) UnmarshalJSON(text []byte) error {
	var value any
	if err := json.Unmarshal(text, &value); err != nil {
		return err
	}
	switch v := value.(type) {
	case string:
		*s = stopSignal(v)
	case float64:
		if v != 0 {
			*s = stopSignal(fmt.Sprint(int(v)))
		}
	}
	if *s != "" {
		_, err := signal.ParseSignalNameOrNumber(string(*s))
		return err
	}
	return nil
}

// inspect asks for a container by its name or id.
func (r *Runtime) inspect(ctx context.Context, nameOrID string) (*inspection, error) {
	return call(ctx, r.engine, func(ctx context.Context) (*inspection, error) {
		conn, err := bindings.GetClient(ctx)
		if err != nil {
			return nil, err
		}
		resp, err := conn.DoRequest(ctx, nil, http.MethodGet, "/containers/%s/json", nil, nil, nameOrID)
		if err != nil {
			return nil, err
		}
		defer resp.Body.Close()
		out := &inspection{}
		if err := resp.Process(out); err != nil {
			return nil, err
		}
		r.noteBundles(out)
		return out, nil
	})
}

func (r *Runtime) inspectPod(ctx context.Context, nameOrID string) (*entities.PodInspectReport, error) {
	return call(ctx, r.engine, func(ctx context.Context) (*entities.PodInspectReport, error) {
		return pods.Inspect(ctx, nameOrID, nil)
	})
}

// inspectContainers returns a pod's containers as a list would, at a cost that does not grow with the other pods.
func (r *Runtime) inspectContainers(ctx context.Context, pod *entities.PodInspectReport) ([]entities.ListContainer, error) {
	var all []entities.ListContainer
	for _, member := range pod.Containers {
		c, err := r.inspect(ctx, member.ID)
		if err != nil || c.State == nil || c.Config == nil {
			// It was removed meanwhile, or has lost its layer or its image. Only a list tells which.
			return r.containersOf(ctx, "pod", pod.ID)
		}
		all = append(all, entities.ListContainer{
			ID: c.ID, Pod: pod.ID, IsInfra: c.IsInfra, Labels: c.Config.Labels, Image: c.ImageName, ImageID: c.Image,
			State: c.State.Status, Pid: c.State.Pid, ExitCode: c.State.ExitCode,
			Created: c.Created, StartedAt: c.State.StartedAt.Unix(), ExitedAt: c.State.FinishedAt.Unix(),
		})
	}
	slices.SortFunc(all, func(a, b entities.ListContainer) int { return a.Created.Compare(b.Created) })
	return all, nil
}
