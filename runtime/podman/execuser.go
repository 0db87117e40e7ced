package podman

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runc/libcontainer/user"
	spec "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

// asUser returns the first process of a running container as it would be with another user. Names are looked up in the
// container as it is now: its entrypoint may have added or changed them.
func (r *Runtime) asUser(ctx context.Context, id string, first *spec.Process, who runtime.ExecUser) (*spec.Process, error) {
	c, err := r.inspect(ctx, id)
	if err != nil {
		return nil, err
	}
	if c.State == nil || c.State.Pid == 0 {
		return nil, errors.New("it does not run")
	}
	var of accounts
	root := fmt.Sprintf("/proc/%d/root", c.State.Pid)
	for name, to := range map[string]*[]byte{"/etc/passwd": &of.passwd, "/etc/group": &of.group} {
		if *to, err = readInRoot(root, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read its %s: %w", name, err)
		}
	}
	return of.switchUser(*first, who)
}

// switchUser gives p the IDs, groups, capabilities and home of another user.
func (of accounts) switchUser(p spec.Process, who runtime.ExecUser) (*spec.Process, error) {
	found, err := of.lookUp(who.Name)
	if err != nil {
		return nil, err
	}
	if err := who.Check(int64(found.Uid)); err != nil {
		return nil, err
	}
	more, err := user.GetAdditionalGroups(who.Groups, bytes.NewReader(of.group))
	if err != nil {
		return nil, err
	}
	// A HOME that is not the first user's was set on purpose, and stays.
	if was, err := of.lookUp(strconv.Itoa(int(p.User.UID))); err == nil {
		p.Env = slices.DeleteFunc(slices.Clone(p.Env), func(v string) bool { return v == "HOME=" || v == "HOME="+was.Home })
	}
	if !slices.ContainsFunc(p.Env, func(v string) bool { return strings.HasPrefix(v, "HOME=") }) {
		p.Env = append(slices.Clip(p.Env), "HOME="+found.Home)
	}
	if had := p.Capabilities; had != nil && uint32(found.Uid) != p.User.UID {
		p.Capabilities = &spec.LinuxCapabilities{Bounding: had.Bounding}
		if found.Uid == 0 {
			p.Capabilities.Effective, p.Capabilities.Permitted = had.Bounding, had.Bounding
		}
	}
	p.User = spec.User{UID: uint32(found.Uid), GID: uint32(found.Gid), Umask: p.User.Umask}
	for _, gid := range slices.Compact(slices.Sorted(slices.Values(slices.Concat([]int{found.Gid}, found.Sgids, more)))) {
		p.User.AdditionalGids = append(p.User.AdditionalGids, uint32(gid))
	}
	return &p, nil
}

func (of accounts) lookUp(name string) (*user.ExecUser, error) {
	found, err := user.GetExecUser(name, &user.ExecUser{Home: "/"}, bytes.NewReader(of.passwd), bytes.NewReader(of.group))
	// The container writes these files. An ID that does not fit would be cut to another, and -1 means "no change".
	if err == nil && (uint64(found.Uid) >= 1<<31 || uint64(found.Gid) >= 1<<31) {
		return nil, fmt.Errorf("user %q: %w", name, user.ErrRange)
	}
	return found, err
}

// readInRoot reads a regular file of a container. Links, absolute ones too, lead only to the container's own files.
func readInRoot(root, name string) ([]byte, error) {
	dir, err := os.Open(root)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	// O_PATH: to open a device or a pipe could have effects, or never end.
	fd, err := unix.Openat2(int(dir.Fd()), name, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return nil, err
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, errors.New("it is not a regular file")
	}
	file, err := os.Open("/proc/self/fd/" + strconv.Itoa(fd))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, min(stat.Size, maxAccounts)))
}

// withEnv returns env with these variables, each NAME=VALUE, in place of those of the same names.
func withEnv(env, more []string) []string {
	for _, variable := range more {
		name, _, _ := strings.Cut(variable, "=")
		env = slices.DeleteFunc(slices.Clone(env), func(have string) bool { return strings.HasPrefix(have, name+"=") })
		env = append(env, variable)
	}
	return env
}
