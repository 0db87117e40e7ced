// Package binds decides which bind mounts of a project become live folders, and which stay with their machine. It runs
// as root on that machine, and changes nothing. See docs/design/folders.md.
package binds

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
)

// Source is what one or more mounts name.
type Source struct {
	Key  string // as in [compose.Folders.Sources]
	Path string // absolute
	// Written: a service may write to it. Spread: one that mounts it needs more than one machine.
	Written, Spread bool
	// Required: it is not created if it is missing.
	Required bool
	// Placed: the files say where it is, or on which storage.
	Placed bool
	// Stays is a reason that the files give.
	Stays string
}

// Bound returns the path of the machine that a volume's driver_opts bind; "": they do something else.
func Bound(opts types.Options) string {
	options := strings.Fields(strings.ReplaceAll(opts["o"], ",", " "))
	if (slices.Contains(options, "bind") || slices.Contains(options, "rbind")) && path.IsAbs(opts["device"]) {
		return path.Clean(opts["device"])
	}
	return ""
}

// asBind makes a bind mount of that of a volume which binds a path. Docker does not create such a path.
func asBind(project *types.Project, mount types.ServiceVolumeConfig) types.ServiceVolumeConfig {
	if dir := Bound(project.Volumes[mount.Source].DriverOpts); dir != "" && mount.Type == types.VolumeTypeVolume {
		mount.Type, mount.Source, mount.Bind = types.VolumeTypeBind, dir, &types.ServiceVolumeBind{}
	}
	return mount
}

// Key is that of the path which a mount binds; "": it binds none.
func Key(project *types.Project, mount types.ServiceVolumeConfig) string {
	if mount = asBind(project, mount); mount.Type != types.VolumeTypeBind || mount.Extensions[compose.ThisMachine] == true {
		return ""
	} else if relative, is := mount.Extensions[compose.RelativeSource].(string); is {
		return relative
	}
	return path.Clean(mount.Source)
}

// Sources are those of all profiles, sorted by key. It leaves out the paths that skip names.
func Sources(project *types.Project, skip func(path string) bool) []Source {
	byKey := map[string]Source{}
	for _, service := range project.AllServices() {
		deploy := ptr.Deref(service.Deploy, types.DeployConfig{})
		global := deploy.Mode == "global"
		for _, mount := range service.Volumes {
			mount = asBind(project, mount)
			key := Key(project, mount)
			if key == "" || !path.IsAbs(mount.Source) || skip(path.Clean(mount.Source)) {
				continue
			}
			s, bind := byKey[key], ptr.Deref(mount.Bind, types.ServiceVolumeBind{CreateHostPath: true})
			s.Key, s.Path = key, path.Clean(mount.Source)
			s.Written, s.Required = s.Written || !mount.ReadOnly, s.Required || !bool(bind.CreateHostPath)
			s.Spread = s.Spread || global || service.GetScale() > 1 || setting(service.Extensions, "update") != ""
			if setting(mount.Extensions, "local") == "true" {
				s.Stays = "its mount says x-rookery.local"
			} else if bind.Propagation != "" && !strings.HasSuffix(bind.Propagation, "private") {
				s.Stays = "its mount has a propagation"
			}
			replicated := slices.Contains([]string{"", volume.KindReplicated, volume.SynchronousClass}, setting(mount.Extensions, "class"))
			s.Placed = s.Placed || global || !replicated || path.IsAbs(key) &&
				(setting(mount.Extensions, "shared") == "true" || len(deploy.Placement.Constraints) > 0 || deploy.Placement.MaxReplicas > 0)
			byKey[key] = s
		}
	}
	return slices.SortedFunc(maps.Values(byKey), func(a, b Source) int { return cmp.Compare(a.Key, b.Key) })
}

// setting is a key of x-rookery as text. The translation refuses what is wrong with it.
func setting(extensions types.Extensions, key string) string {
	if all, _ := extensions["x-rookery"].(map[string]any); all[key] != nil {
		return fmt.Sprint(all[key])
	}
	return ""
}
