package podman

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"

	podmanauth "github.com/containers/podman/v4/pkg/auth"
	"github.com/containers/podman/v4/pkg/bindings"

	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/runtime"
)

// download pulls by Podman's Docker API, and reports [stall.Progress]. Podman's own API says nothing while a layer
// arrives. ctx is [call]'s.
func (r *Runtime) download(ctx context.Context, name string, auth *runtime.RegistryAuth) error {
	auth = cmp.Or(auth, &runtime.RegistryAuth{})
	header, err := podmanauth.MakeXRegistryAuthHeader(r.system(nil), auth.Username, auth.Password)
	if err != nil {
		return err
	}
	connection, err := bindings.GetClient(ctx)
	if err != nil {
		return err
	}
	address := "http://d/images/create?fromImage=" + url.QueryEscape(name)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, nil)
	if err != nil {
		return err
	}
	maps.Copy(request.Header, header)
	response, err := connection.Client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for lines := json.NewDecoder(response.Body); ; {
		var line struct {
			Status, Error, Message string
			ErrorDetail            struct{ Message string } // Podman 6 has only this
		}
		switch err := lines.Decode(&line); {
		case err == io.EOF && response.StatusCode == http.StatusOK:
			return nil
		case err != nil:
			return fmt.Errorf("read podman's answer (%s): %w", response.Status, err)
		case line.Error != "" || line.ErrorDetail.Message != "":
			return errors.New(cmp.Or(line.Error, line.ErrorDetail.Message))
		case line.Message != "": // newer versions give only the innermost cause of an early failure
			return fmt.Errorf("pull image %s: %s", name, line.Message)
		case line.Status != "Already exists":
			stall.Progress(ctx)
		}
	}
}
