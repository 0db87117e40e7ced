package deviceplugin

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
)

// cdiPrefix begins the annotations in which older plugins name CDI devices. containerd reads them, and Podman does not.
const cdiPrefix = "cdi.k8s.io/"

// Edits are what a container needs to use its devices.
type Edits struct {
	Env         []runtime.EnvVar  `json:"env,omitempty"`
	Devices     []runtime.Device  `json:"devices,omitempty"`
	Mounts      []runtime.Mount   `json:"mounts,omitempty"`
	CDI         []string          `json:"cdi,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

// editsOf translates a plugin's answer. The error reads after "answered with".
func editsOf(answer *api.AllocateResponse, dir Dir) (Edits, error) {
	if len(answer.ContainerResponses) == 0 {
		return Edits{}, errors.New("no container")
	}
	r := answer.ContainerResponses[0]
	e := Edits{Annotations: r.Annotations}
	for _, name := range slices.Sorted(maps.Keys(r.Envs)) {
		e.Env = append(e.Env, runtime.EnvVar{Name: name, Value: r.Envs[name]})
	}
	for _, d := range r.Devices {
		target := path.Join("/", cmp.Or(d.ContainerPath, d.HostPath))
		e.Devices = append(e.Devices, runtime.Device{Source: d.HostPath, Target: target, Permissions: cmp.Or(d.Permissions, "rwm")})
	}
	for _, m := range r.Mounts {
		target := path.Join("/", cmp.Or(m.ContainerPath, m.HostPath))
		e.Mounts = append(e.Mounts, runtime.Mount{Source: dir.resolve(m.HostPath), Target: target, ReadOnly: m.ReadOnly})
	}
	for _, d := range r.CdiDevices {
		e.CDI = append(e.CDI, d.Name)
	}
	for _, key := range slices.Sorted(maps.Keys(r.Annotations)) {
		if strings.HasPrefix(key, cdiPrefix) {
			e.CDI = append(e.CDI, strings.Split(r.Annotations[key], ",")...)
		}
	}
	return e, e.check()
}

func (e Edits) check() error {
	for _, d := range e.Devices {
		if !path.IsAbs(d.Source) || strings.Contains(d.Target, ":") {
			return fmt.Errorf("the device %q at %q: the first must be absolute, and the second without a colon", d.Source, d.Target)
		}
	}
	for _, m := range e.Mounts {
		if !path.IsAbs(m.Source) {
			return fmt.Errorf("a mount of %q, which is not an absolute path", m.Source)
		}
	}
	for _, name := range e.CDI {
		if !podoptions.IsCDIName(name) {
			return fmt.Errorf("%q, which is not a CDI name", name)
		}
	}
	return nil
}

// add takes what e does not have yet: devices often share a control file, which Podman refuses to get twice.
func (e *Edits) add(more Edits) {
	e.Env = union(e.Env, more.Env, func(v runtime.EnvVar) string { return v.Name })
	e.Devices = union(e.Devices, more.Devices, func(d runtime.Device) string { return d.Target })
	e.Mounts = union(e.Mounts, more.Mounts, func(m runtime.Mount) string { return path.Clean(m.Target) })
	e.CDI = union(e.CDI, more.CDI, func(name string) string { return name })
	if len(more.Annotations) > 0 {
		all := maps.Clone(more.Annotations)
		maps.Copy(all, e.Annotations)
		e.Annotations = all
	}
}

func union[T any](have, more []T, key func(T) string) []T {
	have = slices.Clip(have)
	for _, item := range more {
		if !slices.ContainsFunc(have, func(other T) bool { return key(other) == key(item) }) {
			have = append(have, item)
		}
	}
	return have
}

// Apply adds the edits to a container. What it has already wins.
func (e Edits) Apply(c *runtime.ContainerSpec) {
	all := Edits{Env: c.Env, Devices: c.SharedDevices, Mounts: c.Mounts, CDI: c.CDIDevices, Annotations: c.Annotations}
	all.add(e)
	c.Env, c.SharedDevices, c.Mounts, c.CDIDevices, c.Annotations = all.Env, all.Devices, all.Mounts, all.CDI, all.Annotations
}

// makeMountSources creates missing ones as directories: containerd does, and plugins rely on it. In /dev that would
// take the name of a device that is unplugged.
func (e Edits) makeMountSources() error {
	for _, m := range e.Mounts {
		_, err := os.Stat(m.Source)
		if errors.Is(err, fs.ErrNotExist) && !strings.HasPrefix(m.Source, "/dev/") {
			err = os.MkdirAll(m.Source, 0o755)
		}
		if err != nil {
			return fmt.Errorf("its device plugin asks for a mount: %w", err)
		}
	}
	return nil
}
