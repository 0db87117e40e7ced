package mounts

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Seed fills the empty volumes that the pod's options want filled from a container's image. image returns where that is
// mounted; it is not called if no such volume is empty. Call it after [Manager.Setup], and before [Manager.Mounts].
func (m *Manager) Seed(ctx context.Context, pod *v1.Pod, options podoptions.Options, container string,
	image func() (string, error)) error {
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if path, wanted := options.Volume(v.Name).FromImage[container]; wanted && claimref.Borrowed(v) == "" {
			if err := m.seed(ctx, pod, v, path, image); err != nil {
				return fmt.Errorf("fill volume %q from the image: %w", v.Name, err)
			}
		}
	}
	return nil
}

func (m *Manager) seed(ctx context.Context, pod *v1.Pod, v *v1.Volume, path string, image func() (string, error)) error {
	if err := m.shares.Check(ctx, m.volumeDir(pod.UID, v.Name)); err != nil {
		return err
	}
	dir := m.source(pod, v)
	if v.HostPath != nil {
		dir = v.HostPath.Path
	}
	release, err := m.hold(ctx, dir)
	if err != nil {
		return err
	}
	defer release()
	moving := func() func() { return func() {} }
	if m.store != nil {
		moving = m.store.Moving
	}
	return m.withSource(pod, v, dir, func(dir string) error {
		fd := -1
		err := archive.Seed(ctx, dir, func() (source string, err error) {
			if fd, err = openInImage(image, path); fd < 0 {
				return "", err
			}
			return beneath.Self(fd), nil
		}, moving)
		if fd < 0 {
			return err
		}
		unix.Close(fd)
		if gid := fsGroup(pod); err == nil && gid != nil && v.HostPath == nil {
			return giveTo(dir, int(*gid), nil)
		}
		return err
	})
}

// openInImage opens a directory of an image, whose links lead where they would in a container; -1: it has none there.
func openInImage(image func() (string, error), path string) (int, error) {
	if path == "" {
		return -1, nil
	}
	mounted, err := image()
	if err != nil {
		return -1, err
	}
	root, err := unix.Open(mounted, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open the image at %s: %w", mounted, err)
	}
	defer unix.Close(root)
	how := &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	}
	fd, err := unix.Openat2(root, path, how)
	for errors.Is(err, unix.EAGAIN) { // something was renamed or mounted on the machine while it followed a ".."
		fd, err = unix.Openat2(root, path, how)
	}
	switch {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENOTDIR):
		return -1, nil
	case err != nil:
		return -1, fmt.Errorf("open %s in the image: %w", path, err)
	}
	return fd, nil
}

// hold waits until no other pod fills the directory, and keeps the others out until release is called.
func (m *Manager) hold(ctx context.Context, dir string) (release func(), err error) {
	mine := make(chan struct{})
	for {
		other, held := m.seeding.LoadOrStore(dir, mine)
		if !held {
			return func() {
				m.seeding.Delete(dir)
				close(mine)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
