package backups

import (
	"fmt"
	"path/filepath"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/api/folder"
)

// directories are those of a plan that are on this peer.
func (s *Site) directories(p plan) (all []string) {
	if owner, dir := p.directory(); dir != "" && (owner == "" || owner == s.cfg.Self) {
		all = append(all, dir)
	}
	if filepath.IsAbs(p.Restic) {
		all = append(all, p.Restic)
	}
	return all
}

// checkPlace refuses a directory, which need not exist, if it is part of what a backup is to outlive.
func (s *Site) checkPlace(dir string) error {
	target, err := resolve(dir)
	if err != nil {
		return err
	}
	data, err := resolve(s.cfg.DataDir)
	if err != nil {
		return err
	}
	if folder.Contains(data, target) {
		return fmt.Errorf("%s is in the data directory, which `rookery reset` deletes: name a directory outside %s", dir, data)
	}
	live, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return !strings.HasPrefix(m.Source, folder.SourcePrefix) || !folder.Contains(m.Mountpoint, target), false
	})
	if len(live) > 0 {
		return fmt.Errorf("%s is in the live folder %s, so each backup would contain the earlier ones and be lost with "+
			"the cluster: name a directory outside it", dir, live[0].Mountpoint)
	}
	return err
}

// resolve follows the links in a path, also those that lead to nothing.
func resolve(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return securejoin.SecureJoin("/", path)
}
