// Package adopt takes over a stopped Compose project of this machine's Docker or Podman: its volumes become the first
// files of the project's claims, and its services keep the very images that they ran. It only reads the originals.
// The `up` of package deploy does the rest, with the hooks of an [Adoption]. A [Target] is the way back.
//
// The state is in the cluster: a claim waits for its files until it has all of them (see package fill), so an adoption
// can be interrupted and repeated.
package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// Original is a project as its old engine has it.
type Original struct {
	model *types.Project
	// from is the engine's socket, or the directory of its volumes. Then engine is nil.
	from       string
	engine     *engine
	containers []container
	// volumes are the directories of those that exist, by the engine's name of the volume.
	volumes map[string]string
	// owners are nil unless the files have other owners on the machine than in the containers.
	owners *compose.Owners
}

// Sockets are where an engine of this machine may listen: what DOCKER_HOST names, or else Docker's and Podman's, also
// those of the user who runs sudo. podman is the socket of the peer on this machine, if there is one.
func Sockets(getenv func(string) string, podman string) []string {
	if host := getenv("DOCKER_HOST"); host != "" {
		return []string{host}
	}
	user := filepath.Join("/run/user", cmp.Or(getenv("SUDO_UID"), strconv.Itoa(os.Getuid())))
	return []string{"/var/run/docker.sock", cmp.Or(podman, systemPodman), user + "/docker.sock", user + "/podman/podman.sock"}
}

const systemPodman = "/run/podman/podman.sock"

// Find looks for a project in places, each an engine's socket or the directory of its volumes. It is an error unless
// exactly one has it, or if any container runs that is the project's or uses one of its volumes.
func Find(ctx context.Context, model *types.Project, places []string) (*Original, error) {
	var found []*Original
	var failures []error
	var looked []string
	for _, place := range places {
		o, err := look(ctx, model, strings.TrimPrefix(place, "unix://"))
		switch {
		case errors.Is(err, fs.ErrNotExist) && len(places) > 1:
		case err != nil:
			failures = append(failures, err)
		case len(o.containers)+len(o.volumes) > 0:
			found = append(found, o)
		default:
			looked = append(looked, place)
		}
	}
	switch len(found) {
	case 0:
		where := "no engine of this machine answers"
		if len(looked) > 0 {
			where = fmt.Sprintf("%s has no containers and no volumes of the project %s", strings.Join(looked, " or "), model.Name)
		}
		return nil, errors.Join(append(failures, fmt.Errorf("%s: name the project with -p, and the engine's socket or the "+
			"directory of its volumes with --from. Without an old project, use `rookery compose up`", where))...)
	case 1:
		return found[0], found[0].checkStopped(ctx)
	}
	return nil, fmt.Errorf("both %s and %s have the project %s: choose one with --from", found[0].from, found[1].from, model.Name)
}

func look(ctx context.Context, model *types.Project, place string) (*Original, error) {
	if strings.Contains(place, "://") {
		return nil, fmt.Errorf("%s is not a socket of this machine: run this on the machine that has the project", place)
	}
	info, err := os.Stat(place)
	if err != nil {
		return nil, err
	}
	o := &Original{model: model, from: place, volumes: map[string]string{}}
	if !info.IsDir() {
		o.engine = newEngine(place)
		if err := o.readContainers(ctx); err != nil {
			return nil, err
		}
	}
	for _, name := range o.volumeNames() {
		if err := o.findVolume(ctx, name); err != nil {
			return nil, err
		}
	}
	if len(o.containers)+len(o.volumes) > 0 {
		o.owners, err = o.findOwners(ctx, info)
	}
	return o, err
}

func (o *Original) readContainers(ctx context.Context) (err error) {
	if o.containers, err = o.engine.containers(ctx, "label", projectLabel+"="+o.model.Name); err != nil {
		return err
	}
	for i := range o.containers {
		if o.containers[i].Mounts, err = o.engine.mounts(ctx, o.containers[i].ID); err != nil {
			return err
		}
	}
	return nil
}

// volumeNames are those of the files' volumes that hold data themselves, and of all that the containers have.
func (o *Original) volumeNames() (names []string) {
	for _, v := range o.model.Volumes {
		if len(v.DriverOpts) == 0 {
			names = append(names, v.Name)
		}
	}
	for _, c := range o.containers {
		for _, m := range c.Mounts {
			if m.Name != "" && !o.declared(m.Name) {
				names = append(names, m.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (o *Original) declared(name string) bool {
	for _, v := range o.model.Volumes {
		if v.Name == name {
			return true
		}
	}
	return false
}

// findVolume notes the directory of a volume, if that exists.
func (o *Original) findVolume(ctx context.Context, name string) error {
	if o.engine == nil {
		dir, err := filepath.Abs(filepath.Join(o.from, name, "_data"))
		if err == nil {
			_, err = os.Stat(dir)
		}
		if err == nil {
			o.volumes[name] = dir
		} else if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: run this as root", err)
		}
		return nil
	}
	switch v, err := o.engine.volume(ctx, name); {
	case errors.Is(err, errNotFound):
		return nil
	case err != nil:
		return err
	case v.Driver != "local" || v.Options["device"] != "": // its directory is empty while nothing has it mounted
		return fmt.Errorf("the volume %s has its files elsewhere (driver %s, device %q): give it driver_opts in the Compose "+
			"file, or mount its directory by an absolute path", name, v.Driver, v.Options["device"]) // o may have a password
	default:
		o.volumes[name] = v.Mountpoint
	}
	return nil
}

// checkStopped is an error if something may write to the volumes: a copy of a running database is corrupt.
func (o *Original) checkStopped(ctx context.Context) error {
	if o.engine == nil {
		return nil
	}
	all, err := o.engine.containers(ctx, "label", projectLabel+"="+o.model.Name)
	if err != nil {
		return err
	}
	for name := range o.volumes {
		users, err := o.engine.containers(ctx, "volume", name)
		if err != nil {
			return err
		}
		all = append(all, users...)
	}
	var running []string
	for _, c := range all {
		if !c.stopped() {
			running = append(running, c.String())
		}
	}
	if slices.Sort(running); len(running) > 0 {
		return fmt.Errorf("the project or its volumes are in use by %s: stop it with `docker compose --profile '*' stop` or "+
			"`podman-compose stop`, and run this again. Do not use `down`, which loses track of anonymous volumes",
			strings.Join(slices.Compact(running), ", "))
	}
	return nil
}

// containerOf returns the container of a service's replica; nil if it has none. Number 1 is the lowest that it has.
func (o *Original) containerOf(service string, number int) *container {
	var all []*container
	for i, c := range o.containers {
		if c.Labels[serviceLabel] == service && !strings.EqualFold(c.Labels[oneOffLabel], "true") {
			all = append(all, &o.containers[i])
		}
	}
	slices.SortStableFunc(all, func(a, b *container) int { return a.number() - b.number() })
	if number > len(all) {
		return nil
	}
	return all[number-1]
}

// From is the engine's socket, or the directory of its volumes.
func (o *Original) From() string { return o.from }
