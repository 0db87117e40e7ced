package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// remappedIDs is how many IDs Docker's userns-remap gives a container.
const remappedIDs = 65536

// MapsOwners tells whether its containers saw other owners of files than the machine does.
func (o *Original) MapsOwners() bool { return o.owners != nil }

// findOwners returns how the containers saw the owners of files; nil: as the machine does. place is the engine's
// socket, or the directory of its volumes, and belongs to the user of a rootless engine.
//
// The files are not read through a container, which would need no map: Podman's archives give all files one owner.
func (o *Original) findOwners(ctx context.Context, place fs.FileInfo) (*compose.Owners, error) {
	uid := place.Sys().(*syscall.Stat_t).Uid
	rootless, remapped, root := uid != 0, false, filepath.Dir(filepath.Clean(o.from))
	if o.engine != nil {
		var info struct {
			SecurityOptions []string
			Rootless        bool
			DockerRootDir   string
		}
		if err := o.engine.get(ctx, "/info", nil, &info); err != nil {
			return nil, err
		}
		rootless = info.Rootless || slices.Contains(info.SecurityOptions, "name=rootless")
		remapped, root = slices.Contains(info.SecurityOptions, "name=userns"), info.DockerRootDir
	}
	// With userns-remap, Docker's directory is named for the containers' root: /var/lib/docker/100000.100000.
	users, groups := compose.IDRange{Size: remappedIDs}, compose.IDRange{Size: remappedIDs}
	_, unnamed := fmt.Sscanf(filepath.Base(root), "%d.%d", &users.Host, &groups.Host)
	switch {
	case unnamed == nil && (remapped || o.engine == nil):
		return &compose.Owners{Users: compose.IDMap{users}, Groups: compose.IDMap{groups}}, nil
	case remapped:
		return nil, fmt.Errorf("the engine at %s remaps users, and its directory %s does not say how: copy its volumes "+
			"with `rookery volumes import`", o.from, root)
	case rootless:
		return rootlessOwners(uid)
	}
	return nil, nil
}

// rootlessOwners are as rootless Docker and Podman map them: root is the user, and the user's subordinate IDs follow.
func rootlessOwners(uid uint32) (*compose.Owners, error) {
	account, err := user.LookupId(fmt.Sprint(uid))
	if err != nil {
		return nil, fmt.Errorf("look up the user of the rootless engine: %w", err)
	}
	gid, err := strconv.ParseInt(account.Gid, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("look up the group of the user %s: %w", account.Username, err)
	}
	subuid, noUsers := os.ReadFile("/etc/subuid")
	subgid, noGroups := os.ReadFile("/etc/subgid")
	for _, err := range []error{noUsers, noGroups} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return &compose.Owners{Users: idMap(int64(uid), account, string(subuid)), Groups: idMap(gid, account, string(subgid))}, nil
}

// idMap reads an account's ranges in the text of subuid(5) or subgid(5).
func idMap(root int64, account *user.User, text string) compose.IDMap {
	var ranges compose.IDMap
	for line := range strings.Lines(text) {
		var r compose.IDRange
		name, numbers, _ := strings.Cut(line, ":")
		if _, err := fmt.Sscanf(numbers, "%d:%d", &r.Host, &r.Size); err == nil && (name == account.Username || name == account.Uid) {
			ranges = append(ranges, r)
		}
	}
	slices.SortFunc(ranges, func(a, b compose.IDRange) int { return cmp.Compare(a.Host, b.Host) })
	all := slices.Insert(ranges, 0, compose.IDRange{Host: root, Size: 1})
	for i := 1; i < len(all); i++ {
		all[i].Container = all[i-1].Container + all[i-1].Size
	}
	return all
}
