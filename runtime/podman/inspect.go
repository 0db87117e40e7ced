package podman

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/containers/podman/v4/libpod/define"
	"github.com/containers/podman/v4/pkg/bindings"
	"github.com/containers/podman/v4/pkg/signal"
)

// inspection is what Podman says of a container.
type inspection struct {
	define.InspectContainerData
	Config *configuration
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
