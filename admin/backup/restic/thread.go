package restic

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/thread"
)

// niceness lets pods have the processor first.
const niceness = 10

// mount shows restic a volume at top/claim. So a claim has the same path in each snapshot, wherever its files are, and
// the owner and mode of its top directory are saved, too.
type mount struct {
	dir, top, claim string
	writable        bool
}

func (r Repository) mount(dir, claim string, writable bool) (*mount, error) {
	if !filepath.IsLocal(claim) || filepath.Clean(claim) != claim || strings.Count(claim, "/") != 1 {
		return nil, fmt.Errorf("%q is not a claim: write NAMESPACE/NAME", claim)
	}
	return &mount{dir: dir, top: filepath.Join(r.Dir, "claims"), claim: claim, writable: writable}, nil
}

// prepareThread gives this thread what restic is to inherit. Mounts are in a namespace that ends with both, so a crash
// leaves none behind.
func prepareThread(m *mount) error {
	// It fails only for a user whose priority is lower already.
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), niceness)
	if m == nil {
		return nil
	}
	if err := m.make(); err != nil {
		return fmt.Errorf("mount the volume for restic: %w", err)
	}
	return nil
}

func (m *mount) make() error {
	if err := os.MkdirAll(m.top, 0o700); err != nil {
		return err
	}
	if err := thread.UnshareMounts(); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", m.top, "tmpfs", 0, "mode=0700"); err != nil {
		return err
	}
	at := filepath.Join(m.top, m.claim)
	if err := os.MkdirAll(at, 0o755); err != nil {
		return err
	}
	if err := unix.Mount(m.dir, at, "", unix.MS_BIND, ""); err != nil {
		return err
	}
	// restic opens files by their paths. A pod that puts a link in the place of a directory meanwhile must not get
	// files of the machine into the backup of its volume.
	flags := uintptr(unix.MS_BIND | unix.MS_REMOUNT | unix.MS_NOSYMFOLLOW | unix.MS_NODEV | unix.MS_NOEXEC)
	if !m.writable {
		flags |= unix.MS_RDONLY
	}
	return unix.Mount("", at, "", flags, "")
}
