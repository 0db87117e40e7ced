package podman

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containers/podman/v4/pkg/specgen"
	spec "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/rundigitalplatform/rookery/runtime"
)

// resolveDevices follows the links among c's shared devices: those in /dev/serial/by-path have colons, which Podman
// takes for separators. Podman before 5.2 ignores the devices of a privileged container, which has all of /dev: what it
// would not find there is mounted.
func resolveDevices(c *runtime.ContainerSpec) error {
	var resolved []runtime.Device
	for _, d := range c.SharedDevices {
		source, err := deviceFile(d.Source)
		switch {
		case err != nil:
			return fmt.Errorf("device %s: %w", d.Source, err)
		case !c.Privileged:
			d.Source = source
			resolved = append(resolved, d)
		case source != d.Target || !strings.HasPrefix(source, "/dev/"):
			c.Mounts = append(slices.Clip(c.Mounts), runtime.Mount{Source: source, Target: d.Target})
		}
	}
	c.SharedDevices = resolved
	return nil
}

// deviceFile is the device or directory that path leads to.
func deviceFile(path string) (string, error) {
	path, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", errors.New("this machine does not have it; connect it, or run the pod on a peer that has it")
	}
	if err != nil {
		return "", err
	}
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() && info.Mode()&fs.ModeDevice == 0 {
		err = errors.New("it is not a device file; mount it as a volume")
	}
	return path, err
}

func devices(g *specgen.SpecGenerator, c runtime.ContainerSpec) {
	for _, d := range c.SharedDevices {
		g.Devices = append(g.Devices, spec.LinuxDevice{Path: d.Source + ":" + d.Target + ":" + d.Permissions})
	}
	for _, name := range c.CDIDevices {
		g.Devices = append(g.Devices, spec.LinuxDevice{Path: name})
	}
	for _, rule := range c.DeviceRules {
		kinds := []string{rule.Type}
		if rule.Type == "a" { // with "a" the kernel and runc ignore the numbers, and allow everything
			kinds = []string{"b", "c"}
		}
		for _, kind := range kinds {
			g.DeviceCgroupRule = append(g.DeviceCgroupRule,
				spec.LinuxDeviceCgroup{Allow: true, Type: kind, Major: rule.Major, Minor: rule.Minor, Access: rule.Access})
		}
	}
}
