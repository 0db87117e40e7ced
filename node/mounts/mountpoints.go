package mounts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/moby/sys/mountinfo"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
)

// mountPoints keeps pods off the bare mount points of disks and shares. Beside those of /etc/fstab, it knows the ones
// on which it has seen a pod's path: a script or a mount unit may mount them.
type mountPoints struct {
	file    string     // a list of these in JSON
	editing sync.Mutex // held while file is replaced
	checked sync.Map   // the [mountpoint.Unmounted] of each podPath; zero: it is mounted
}

type podPath struct {
	uid  types.UID
	path string
}

// reachPath fails unless the file system that a volume's path of the machine belongs on is mounted, and answers.
func (m *Manager) reachPath(ctx context.Context, pod *v1.Pod, v *v1.Volume, path string) error {
	if err := m.reach(ctx, path); err != nil {
		return err
	}
	if err := m.withheld(path); err != nil || mountsItself(pod, v) {
		return err
	}
	err := m.points.check(path)
	bare, _ := errors.AsType[mountpoint.Unmounted](err)
	m.points.checked.Store(podPath{pod.UID, path}, bare)
	return err
}

// mountsItself tells whether a pod may be what mounts the path of a volume.
func mountsItself(pod *v1.Pod, v *v1.Volume) bool {
	return slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c v1.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(vm v1.VolumeMount) bool {
			return vm.Name == v.Name && ptr.Deref(vm.MountPropagation, "") == v1.MountPropagationBidirectional
		})
	})
}

// check returns a [mountpoint.Unmounted] for a path at or below a bare mount point. Else it remembers the mount.
func (p *mountPoints) check(path string) error {
	known, err := p.read()
	if err != nil {
		return err
	}
	point, err := mountpoint.Of(path, known...)
	if bare, is := errors.AsType[mountpoint.Unmounted](err); is { // one waiver does for all below, which may be files
		_, err = mountpoint.Of(bare.Point, known...)
	}
	if err != nil || point == "/" || slices.Contains(known, point) {
		return err
	}
	stack, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return m.Mountpoint != point, false
	})
	if err != nil || len(stack) == 0 || slices.ContainsFunc(stack, transient) {
		return err
	}
	if err := p.add(point); err != nil {
		return fmt.Errorf("remember that %s is a mount point: %w", point, err)
	}
	return nil
}

// transient tells the mounts that nobody should wait for: the system's own, single files, and live folders, which
// become plain directories again.
func transient(m *mountinfo.Info) bool {
	top, _, _ := strings.Cut(m.Mountpoint[1:], "/")
	if top == "proc" || top == "sys" || top == "dev" || m.Mountpoint == "/run" || m.Mountpoint == "/tmp" {
		return true
	}
	info, err := os.Stat(m.Mountpoint)
	return strings.HasPrefix(m.Source, folder.SourcePrefix) || err == nil && !info.IsDir()
}

func (p *mountPoints) read() (known []string, err error) {
	data, err := os.ReadFile(p.file)
	if err == nil {
		err = json.Unmarshal(data, &known)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the known mount points: %w. Mount all disks and shares, and delete %s", err, p.file)
	}
	return known, nil
}

func (p *mountPoints) add(point string) error {
	p.editing.Lock()
	defer p.editing.Unlock()
	known, err := p.read()
	if err != nil || slices.Contains(known, point) {
		return err
	}
	data, err := json.Marshal(append(known, point))
	if err != nil {
		return err
	}
	return durable.Replace(p.file, data)
}

// forget drops the paths of a pod.
func (p *mountPoints) forget(uid types.UID) {
	for key := range p.checked.Range {
		if key.(podPath).uid == uid {
			p.checked.Delete(key)
		}
	}
}

// faults reports each mount point that pods wait for.
func (p *mountPoints) faults(report func(point, what, do string)) {
	told := map[string]bool{}
	for _, value := range p.checked.Range {
		if bare := value.(mountpoint.Unmounted); bare.Point != "" && !told[bare.Point] {
			told[bare.Point] = true
			report(bare.Point, bare.What()+", and pods that use it do not start", bare.Cure())
		}
	}
}
