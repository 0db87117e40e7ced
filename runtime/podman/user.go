package podman

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/containers/podman/v4/pkg/bindings"
	"github.com/opencontainers/runc/libcontainer/user"

	"github.com/rundigitalplatform/rookery/runtime"
)

// User implements runtime.Runtime from what the OCI runtime was given.
func (r *Runtime) User(ctx context.Context, id string) (runtime.User, error) {
	first, err := r.firstProcess(ctx, id)
	if err != nil {
		return runtime.User{}, fmt.Errorf("read user of container %s: %w", id, err)
	}
	u := first.User
	out := runtime.User{UID: int64(u.UID), GID: int64(u.GID)}
	for _, gid := range u.AdditionalGids {
		out.Groups = append(out.Groups, int64(gid))
	}
	return out, nil
}

// accounts are an image's own lists of users and groups.
type accounts struct{ passwd, group []byte }

// maxAccounts bounds how much of such a list is read.
const maxAccounts = 1 << 20

// identify has c run with the groups that it asks for, where Podman by itself would do
// otherwise: it takes the groups of the image's /etc/group only where User names no group, and
// then it always does.
func (r *Runtime) identify(ctx context.Context, sandboxID string, c *runtime.ContainerSpec) error {
	doubted, err := r.doubtGroups(ctx, c)
	name, group, named := strings.Cut(c.User, ":")
	if err != nil || !doubted && (named == !c.ImageGroups || c.User == "") {
		return err
	}
	if !named && (name == "0" || name == "root") {
		c.User = "0:0" // an image may have no accounts at all
		return nil
	}
	of, err := r.accountsOf(ctx, sandboxID, c.Image)
	if err != nil {
		return fmt.Errorf("look up user %s: %w", name, err)
	}
	found, err := user.GetExecUser(name, nil, bytes.NewReader(of.passwd), bytes.NewReader(of.group))
	if err != nil {
		return fmt.Errorf("look up user %s: %w", name, err)
	}
	if !named {
		group = strconv.Itoa(found.Gid)
	}
	if named || doubted && c.ImageGroups {
		c.Groups = append([]int64(nil), c.Groups...)
		for _, gid := range found.Sgids {
			c.Groups = append(c.Groups, int64(gid))
		}
	}
	c.User = name + ":" + group
	return nil
}

// doubtGroups tells whether Podman would look up the groups of a user other than root, and must not: Podman 6 may add the
// group root to them. c then names its user, also if that is the image's.
func (r *Runtime) doubtGroups(ctx context.Context, c *runtime.ContainerSpec) (bool, error) {
	if newer, err := r.since(ctx, 6, 0); err != nil || !newer {
		return false, err
	}
	name := c.User
	if name == "" {
		image, err := r.Image(ctx, c.Image)
		if err != nil {
			return false, err
		}
		name = image.User
	}
	if name == "" || name == "0" || name == "root" || strings.Contains(name, ":") {
		return false, nil
	}
	c.User = name
	return true, nil
}

// giveHome sets HOME to / for a user whom the image does not list, and who is not added to it. Podman 4.3 does so
// itself; 4.9 and later leave it empty.
func (r *Runtime) giveHome(ctx context.Context, sandboxID string, c *runtime.ContainerSpec) error {
	if !c.KeepPasswd || slices.ContainsFunc(c.Env, func(v runtime.EnvVar) bool { return v.Name == "HOME" }) ||
		slices.ContainsFunc(c.Mounts, func(m runtime.Mount) bool { return m.Target == "/etc" || m.Target == "/etc/passwd" }) {
		return nil
	}
	if newer, err := r.since(ctx, 4, 4); err != nil || !newer {
		return err
	}
	image, err := r.Image(ctx, c.Image)
	if err != nil || slices.ContainsFunc(image.Env, func(v string) bool { return strings.HasPrefix(v, "HOME=") }) {
		return err
	}
	of, err := r.accountsOf(ctx, sandboxID, c.Image)
	if err != nil {
		return fmt.Errorf("look up the home of its user: %w", err)
	}
	name, _, _ := strings.Cut(cmp.Or(c.User, image.User, "0"), ":")
	if found, err := of.lookUp(name); err == nil && found.Home == "/" { // Podman refuses a name that is not there
		c.Env = append(slices.Clip(c.Env), runtime.EnvVar{Name: "HOME", Value: "/"})
	}
	return nil
}

// since tells whether Podman has that version, or a later one.
func (r *Runtime) since(ctx context.Context, major, minor uint64) (bool, error) {
	return call(ctx, r.engine, func(ctx context.Context) (bool, error) {
		v := bindings.ServiceVersion(ctx)
		return v.Major > major || v.Major == major && v.Minor >= minor, nil
	})
}

// forgetAccounts forgets those of images that are gone.
func (r *Runtime) forgetAccounts(here []runtime.Image) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.accounts, func(id string, _ accounts) bool {
		return !slices.ContainsFunc(here, func(image runtime.Image) bool { return image.ID == id })
	})
}

// accountsOf reads an image's accounts once; for that it is mounted into the sandbox.
func (r *Runtime) accountsOf(ctx context.Context, sandboxID, ref string) (accounts, error) {
	image, err := r.Image(ctx, ref)
	if err != nil {
		return accounts{}, err
	}
	r.mu.Lock()
	have, ok := r.accounts[image.ID]
	r.mu.Unlock()
	if ok {
		return have, nil
	}
	path, err := r.MountImage(ctx, sandboxID, image.ID)
	if err != nil {
		return accounts{}, err
	}
	root, err := os.OpenRoot(path) // a link in the image leads nowhere else
	if err != nil {
		return accounts{}, err
	}
	defer root.Close()
	for name, to := range map[string]*[]byte{"etc/passwd": &have.passwd, "etc/group": &have.group} {
		file, err := root.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return accounts{}, err
		}
		*to, err = io.ReadAll(io.LimitReader(file, maxAccounts))
		file.Close() // only read from
		if err != nil {
			return accounts{}, err
		}
	}
	r.mu.Lock()
	r.accounts[image.ID] = have
	r.mu.Unlock()
	return have, nil
}
