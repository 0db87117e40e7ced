package podman

import (
	"context"
	"encoding/json"

	"github.com/containers/image/v5/manifest"

	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/podman/store"
)

// addHealthcheck completes an image by its HEALTHCHECK and SHELL. They are read from its configuration: Podman tells
// no SHELL, and no HEALTHCHECK of an image with an OCI manifest, as BuildKit pushes them. told is what Podman says, for
// a storage whose files cannot be read.
func (r *Runtime) addHealthcheck(ctx context.Context, img *runtime.Image, told *manifest.Schema2HealthConfig) {
	var file struct {
		Config struct {
			Healthcheck *runtime.Healthcheck
			Shell       []string
		}
	}
	if dir, err := r.storeDir(ctx); err == nil {
		if text, err := store.ReadConfig(dir, img.ID); err == nil && json.Unmarshal(text, &file) == nil {
			img.Healthcheck, img.Shell = file.Config.Healthcheck, file.Config.Shell
			return
		}
	}
	if told != nil {
		img.Healthcheck = &runtime.Healthcheck{
			Test: told.Test, Interval: told.Interval, Timeout: told.Timeout, StartPeriod: told.StartPeriod, Retries: told.Retries,
		}
	}
}
