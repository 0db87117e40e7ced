package nas

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
)

const (
	// mountTime is how long a mount may take: a NAS may have to spin up its disks one after the other.
	mountTime = 40 * time.Second
	// detachTime is how long the end of a mount is waited for. It has left the mount table long before.
	detachTime = 2 * time.Second
)

// ErrWithheld is why a [Mounter] that withholds shares mounts none.
var ErrWithheld = errors.New("this is a rehearsal of a restore, which mounts none of the site's shares")

// Secrets reads a Secret from the API.
type Secrets func(ctx context.Context, namespace, name string) (*v1.Secret, error)

// Mounter mounts shares on this machine, and knows which of them hang. It starts nothing by itself. Its methods may be
// called concurrently, one at a time for a mount point. The zero value mounts shares that need no Secret.
type Mounter struct {
	Secrets Secrets
	// Withhold has every use of a share fail with [ErrWithheld], before its server is asked.
	Withhold bool

	mounts, making, retiring calls
	watch                    watch
}

// Mount mounts a share at dir, unless something is mounted there: then it asks neither the server nor the API. user
// names the pod for [Mounter.Faults], until [Mounter.Forget]. An error has the share and the cure.
func (m *Mounter) Mount(ctx context.Context, s Share, dir, user string) error {
	device, err := mounted(dir)
	if err == nil && device == "" {
		if err = m.mount(ctx, s, dir); err == nil {
			device, err = mounted(dir)
		}
	}
	if err == nil {
		m.watch.add(dir, use{share: s, user: user, key: device + " " + s.String()})
	}
	return err
}

func (m *Mounter) mount(ctx context.Context, s Share, dir string) error {
	if m.Withhold {
		return fmt.Errorf("%s is not mounted: %w", s, ErrWithheld)
	}
	var l login
	if s.Secret != nil {
		if m.Secrets == nil {
			return fmt.Errorf("mount %s: %w", s, errors.ErrUnsupported)
		}
		secret, err := m.Secrets(ctx, s.Secret.Namespace, s.Secret.Name)
		if err != nil {
			return fmt.Errorf("mount %s: read the Secret %s: %w", s, s.secretName(), err)
		}
		if l, err = loginOf(secret); err != nil {
			return fmt.Errorf("mount %s: %w", s, err)
		}
	}
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("create mount point: %w", err)
	}
	err := m.mounts.do(ctx, s.String(), mountTime, func() error {
		if device, err := mounted(dir); device != "" || err != nil { // by a helper that was given up
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, mountTime)
		defer cancel()
		if err := s.run(ctx, dir, l); err != nil {
			return err
		}
		if device, err := mounted(dir); device != "" || err != nil {
			return err
		}
		return errors.New("the mount helper has mounted nothing: check the mount options") // pods would write to this disk
	})
	if errors.Is(err, errHung) {
		return fmt.Errorf("mount %s: %w: %s", s, err, checkServer)
	} else if err != nil {
		return fmt.Errorf("mount %s: %w", s, err)
	}
	return nil
}

// mounted is the device number of what is mounted at dir; "": nothing is. It asks the mount table, because a stat
// would wait for a server that is gone.
func mounted(dir string) (device string, err error) {
	parent, err := filepath.EvalSymlinks(filepath.Dir(dir))
	if err != nil {
		return "", fmt.Errorf("resolve mount point: %w", err)
	}
	found, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(filepath.Join(parent, filepath.Base(dir))))
	if err != nil {
		return "", fmt.Errorf("list mounts: %w", err)
	}
	if len(found) > 0 {
		device = fmt.Sprint(found[0].Major, ":", found[0].Minor)
	}
	return device, nil
}

// Detach unmounts lazily, whatever is mounted at dir. The call that ends the last mount of a share also takes leave of
// the server, which takes minutes if that is gone. Detach does not wait for this, so nil does not prove that dir is free.
func Detach(dir string) error { return DetachWithin(dir, detachTime) }

// DetachWithin is [Detach] that waits so long for the mount to end.
func DetachWithin(dir string, wait time.Duration) error {
	done := make(chan error, 1)
	go func() { done <- unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) }()
	select {
	case err := <-done:
		if err != nil && !errors.Is(err, unix.EINVAL) { // it is not mounted
			return fmt.Errorf("unmount %s: %w", dir, err)
		}
	case <-time.After(wait):
	}
	return nil
}
