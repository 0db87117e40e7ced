package mountpoint

import (
	"fmt"
	"os"
	"slices"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/moby/sys/mountinfo"
)

// Share returns the mount point of a network file system that path is on, or that is mounted below it; "": there is
// none. path is absolute, and need not exist. It hangs if that file system does.
func Share(path string) (string, error) {
	_, _ = os.Stat(path + "/.") // only to trigger an automounter
	target, err := securejoin.SecureJoin("/", path)
	if err != nil {
		return "", err
	}
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return "", fmt.Errorf("look at what is mounted: %w", err)
	}
	return shareAmong(target, mounts), nil
}

func shareAmong(path string, mounts []*mountinfo.Info) string {
	var points []string
	for _, m := range mounts {
		points = append(points, m.Mountpoint)
	}
	on, below := nearest(path, points), strings.TrimSuffix(path, "/")+"/"
	remote := []string{
		"nfs", "nfs4", "cifs", "smb3", "ceph", "fuse.ceph-fuse", "fuse.glusterfs", "fuse.sshfs", "fuse.rclone", "fuse.s3fs",
	}
	for _, m := range mounts {
		if slices.Contains(remote, m.FSType) && (m.Mountpoint == on || strings.HasPrefix(m.Mountpoint, below)) {
			return m.Mountpoint
		}
	}
	return ""
}
