package podman

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	spec "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/rundigitalplatform/rookery/runtime"
)

// bundles are the directories in which each container has one of its own: what outlives the
// machine's power, and what does not.
type bundles struct{ kept, running string }

// firstProcess is what the OCI runtime was told to run when the container was last started.
// [runtime.ErrNotFound] if it never was. It is read where Podman usually has it, or
// where it says, which costs it milliseconds.
func (r *Runtime) firstProcess(ctx context.Context, id string) (*spec.Process, error) {
	text, err := r.bundled(ctx, id, func(b bundles) string { return filepath.Join(b.kept, id, "userdata", "config.json") },
		func(c *inspection) string { return c.OCIConfigPath })
	if err != nil {
		return nil, err
	}
	var config struct{ Process *spec.Process }
	if err := json.Unmarshal(text, &config); err != nil {
		return nil, fmt.Errorf("decode its config.json: %w", err)
	}
	if config.Process == nil {
		return nil, errors.New("its config.json names no process")
	}
	return config.Process, nil
}

// bundled reads a file of a container's own: where usual finds it, or else where Podman says.
func (r *Runtime) bundled(ctx context.Context, id string, usual func(bundles) string, told func(*inspection) string) ([]byte, error) {
	if dirs := r.bundles.Load(); dirs != nil {
		if text, err := os.ReadFile(usual(*dirs)); !errors.Is(err, fs.ErrNotExist) {
			return text, err
		}
	}
	data, err := r.inspect(ctx, id)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(told(data))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("it was never started: %w", runtime.ErrNotFound)
	}
	return text, err
}

// noteBundles learns where they are from one container. [Runtime.Info] does not answer while another one hangs.
func (r *Runtime) noteBundles(c *inspection) {
	kept, usual := strings.CutSuffix(c.StaticDir, "/"+c.ID+"/userdata")
	running, too := strings.CutSuffix(c.ConmonPidFile, "/"+c.ID+"/userdata/conmon.pid")
	if usual && too {
		r.bundles.CompareAndSwap(nil, &bundles{kept: kept, running: running})
	}
}

// bundleDirs asks Podman where they are, unless that is known.
func (r *Runtime) bundleDirs(ctx context.Context) (bundles, error) {
	if dirs := r.bundles.Load(); dirs != nil {
		return *dirs, nil
	}
	if _, err := r.Info(ctx); err != nil {
		return bundles{}, err
	}
	if dirs := r.bundles.Load(); dirs != nil {
		return *dirs, nil
	}
	return bundles{}, errors.New("podman does not say where its storage is")
}

// ociRuntime is the program that runs a container, with the flags that it is given for that.
type ociRuntime struct {
	path  string
	flags []string
}

// ociRuntimeOf is the one of a running container. Its conmon was told which, whatever
// Podman's settings are by now, and is asked without Podman.
func (r *Runtime) ociRuntimeOf(ctx context.Context, id string) (ociRuntime, error) {
	pid, err := r.bundled(ctx, id, func(b bundles) string { return filepath.Join(b.running, id, "userdata", "conmon.pid") },
		func(c *inspection) string { return c.ConmonPidFile })
	if err != nil {
		return ociRuntime{}, err
	}
	line, err := os.ReadFile(filepath.Join("/proc", string(bytes.TrimSpace(pid)), "cmdline"))
	if err != nil && !gone(err) {
		return ociRuntime{}, err
	}
	found, ok := ociRuntimeIn(strings.Split(string(line), "\x00"), id)
	if !ok { // it has ended, and the number may be another's
		return ociRuntime{}, errors.New("it does not run")
	}
	return found, nil
}

// ociRuntimeIn reads a conmon's command line, false: it is not that container's. Where the
// OCI runtime logs is left out.
func ociRuntimeIn(args []string, id string) (ociRuntime, bool) {
	var out ociRuntime
	if i := slices.Index(args, "-c"); i < 0 || i+1 >= len(args) || args[i+1] != id {
		return out, false
	}
	var flags []string
	for i := 1; i < len(args); i++ {
		name, value, joined := strings.Cut(args[i], "=")
		if name != "-r" && name != "--runtime-arg" && name != "--exit-command-arg" {
			continue
		}
		if !joined {
			if i++; i == len(args) {
				break
			}
			value = args[i]
		}
		switch name {
		case "-r":
			out.path = value
		case "--runtime-arg":
			flags = append(flags, value)
		}
	}
	for i := 0; i < len(flags); i++ {
		switch name, _, joined := strings.Cut(flags[i], "="); {
		case name != "--log" && name != "--log-format":
			out.flags = append(out.flags, flags[i])
		case !joined:
			i++ // its value
		}
	}
	return out, out.path != ""
}
