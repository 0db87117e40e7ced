package mounts

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// For is what mounts are made for.
type For struct {
	Options podoptions.Options
	Attempt int
	Env     []runtime.EnvVar // serves subPathExpr
	// Users is a user namespace whose users own the files, as a path; empty: the machine's.
	Users string
	// Images are where the images of image volumes are mounted, by the volume's name.
	Images map[string]string
}

// Mounts resolves a container's volume mounts, and adds /etc/hosts, /etc/hostname,
// /etc/resolv.conf, the file for its termination message and, with the option docker,
// /.dockerenv, unless the container mounts something there itself.
func (m *Manager) Mounts(pod *v1.Pod, c *v1.Container, in For) ([]runtime.Mount, error) {
	if err := m.unstage(pod.UID, c.Name); err != nil {
		return nil, err
	}
	var users *os.File
	if in.Users != "" {
		var err error
		if users, err = os.Open(in.Users); err != nil {
			return nil, fmt.Errorf("open the pod's user namespace: %w", err)
		}
		defer users.Close()
	}
	var out []runtime.Mount
	taken := map[string]bool{}
	for i := range c.VolumeMounts {
		vm := &c.VolumeMounts[i]
		if absent(Find(pod, vm.Name), in.Options.Volume(vm.Name)) {
			continue
		}
		target := filepath.Join(m.stageDir(pod.UID, c.Name), strconv.Itoa(len(out)))
		mount, err := m.mount(pod, vm, in.Options.Volume(vm.Name), in, users, target)
		if err != nil {
			if vm.SubPath != "" || vm.SubPathExpr != "" {
				return nil, fmt.Errorf("failed to prepare subPath for volumeMount %q of container %q: %w", vm.Name, c.Name, err)
			}
			return nil, fmt.Errorf("mount %s at %s: %w", vm.Name, vm.MountPath, err)
		}
		taken[filepath.Clean(vm.MountPath)] = true
		out = append(out, mount)
	}
	own := len(out)
	for _, name := range []string{"hosts", "hostname", "resolv.conf"} {
		target, source := "/etc/"+name, m.etcFile(pod.UID, name)
		if _, err := os.Stat(source); err == nil && !taken[target] {
			out = append(out, runtime.Mount{Source: source, Target: target})
		}
	}
	if in.Options.Container(c.Name).Docker && !taken[dockerEnv] {
		source, err := m.dockerEnvFile(pod.UID)
		if err != nil {
			return nil, err
		}
		out = append(out, runtime.Mount{Source: source, Target: dockerEnv, ReadOnly: true})
	}
	if path := c.TerminationMessagePath; path != "" && !taken[filepath.Clean(path)] {
		source, err := m.terminationFile(pod.UID, c.Name, in.Attempt)
		if err != nil {
			return nil, err
		}
		out = append(out, runtime.Mount{Source: source, Target: path})
	}
	for _, made := range out[own:] {
		if err := m.labelOne(made.Source, made.Target); err != nil {
			return nil, err
		}
	}
	for i := own; i < len(out) && users != nil; i++ {
		target := filepath.Join(m.stageDir(pod.UID, c.Name), strconv.Itoa(i))
		if err := m.stageMount(out[i].Source, "", target, false, staged{users: users}); err != nil {
			return nil, fmt.Errorf("mount %s: %w", out[i].Target, err)
		}
		out[i].Source = target
	}
	return out, nil
}

// mount resolves one mount; where it has to be mounted beforehand, that is at target.
func (m *Manager) mount(pod *v1.Pod, vm *v1.VolumeMount, options podoptions.Volume, in For, users *os.File,
	target string) (runtime.Mount, error) {
	v := Find(pod, vm.Name)
	if v == nil {
		return runtime.Mount{}, fmt.Errorf("the pod has no such volume")
	}
	if claimref.Borrowed(v) != "" { // admission does not see an ephemeral container's mounts
		if _, err := m.borrowed(pod, v, *vm); err != nil {
			return runtime.Mount{}, err
		}
	}
	// Neither this daemon nor the engine must get stuck in a share.
	if err := m.shares.Check(context.Background(), m.volumeDir(pod.UID, v.Name)); err != nil {
		return runtime.Mount{}, err
	}
	out := runtime.Mount{Source: m.source(pod, v), Target: vm.MountPath, ReadOnly: vm.ReadOnly}
	switch {
	case copied(v, options):
		out.Source = filepath.Join(out.Source, copyDir)
	case v.HostPath != nil:
		out.Source = v.HostPath.Path
	case v.Image != nil:
		if out.Source = in.Images[v.Name]; out.Source == "" {
			return runtime.Mount{}, fmt.Errorf("its image is not mounted")
		}
		out.ReadOnly, out.NoExec = true, true // as in kubelet
		users = nil                           // the engine's file system cannot be mapped; anybody may read it
	case v.PersistentVolumeClaim != nil:
		out.ReadOnly = out.ReadOnly || v.PersistentVolumeClaim.ReadOnly
	case v.CSI != nil:
		out.ReadOnly = out.ReadOnly || ptr.Deref(v.CSI.ReadOnly, false)
	case v.NFS != nil:
		out.ReadOnly = out.ReadOnly || v.NFS.ReadOnly
	case v.EmptyDir == nil && v.Ephemeral == nil:
		out.ReadOnly = true // what is projected is not the pod's to write, as in kubelet
	}
	if _, ofMachine := m.points.checked.Load(podPath{pod.UID, out.Source}); ofMachine { // its disk may have gone since Setup
		if err := m.reachPath(context.Background(), pod, v, out.Source); err != nil {
			return runtime.Mount{}, err
		}
	}
	if p := vm.MountPropagation; p != nil {
		switch *p {
		case v1.MountPropagationHostToContainer:
			out.Propagation = "rslave"
		case v1.MountPropagationBidirectional:
			out.Propagation = "rshared"
		}
	}
	recursive, err := Recursive(vm, RecursiveReadOnly())
	if err != nil {
		return runtime.Mount{}, err
	}
	sub := vm.SubPath
	if vm.SubPathExpr != "" {
		if sub, err = spec.ExpandSubPath(vm.SubPathExpr, in.Env); err != nil {
			return runtime.Mount{}, err
		}
	}
	prepare := func(source string) error {
		// A staged rshared mount would lack the mounts below it, and its container is privileged anyway.
		if sub == "" && !recursive && users == nil && (source == out.Source || out.Propagation == "rshared") {
			return nil
		}
		out.Source = target
		how := staged{recursive, out.Propagation, users}
		if claimref.Borrowed(v) != "" || m.isFolder(pod, v) {
			return stagePart(source, sub, target, how)
		}
		return m.stageMount(source, sub, target, v.Image == nil, how)
	}
	source := out.Source
	if err = m.withSource(pod, v, source, prepare); err == nil && !out.ReadOnly && m.ofMachine(pod, v, source) {
		err = m.expose(filepath.Join(source, vm.SubPath))
	}
	return out, err
}

// stageMount mounts sub, or all, of a volume at target; create: sub, where it is not there.
func (m *Manager) stageMount(volume, sub, target string, create bool, s staged) error {
	var fd int
	var err error
	if sub != "" {
		fd, err = openSub(volume, sub, create)
	} else {
		fd, err = unix.Open(volume, unix.O_PATH|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return stage(fd, target, s)
}

// Find returns the pod's volume of that name, or nil.
func Find(pod *v1.Pod, name string) *v1.Volume {
	for i := range pod.Spec.Volumes {
		if pod.Spec.Volumes[i].Name == name {
			return &pod.Spec.Volumes[i]
		}
	}
	return nil
}
