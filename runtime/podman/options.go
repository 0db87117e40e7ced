package podman

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/containers/podman/v4/pkg/specgen"
	spec "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/rundigitalplatform/rookery/runtime"
)

// options translates c.Options, but for the limits of control groups. c is as [resolveDevices] left it.
func options(g *specgen.SpecGenerator, c runtime.ContainerSpec) {
	g.UnsetEnv, g.Umask, g.Init = c.UnsetEnv, c.Umask, c.Init
	g.Groups = append(g.Groups, c.GroupNames...)
	if c.KeepPasswd {
		g.Passwd = new(bool)
	}
	if c.HostCgroups {
		g.CgroupNS = specgen.Namespace{NSMode: specgen.Host}
	}
	for _, t := range c.Tmpfs {
		g.Mounts = append(g.Mounts, tmpfs(t))
	}
	for _, u := range c.Ulimits {
		g.Rlimits = append(g.Rlimits, spec.POSIXRlimit{Type: u.Name, Soft: uint64(u.Soft), Hard: uint64(u.Hard)})
	}
	devices(g, c)
}

// tmpfs is empty at first, as Docker's: Podman would copy the image's files into it.
func tmpfs(t runtime.Tmpfs) spec.Mount {
	flag := func(set bool, on, off string) string {
		if set {
			return on
		}
		return off
	}
	flags := []string{
		flag(t.ReadOnly, "ro", "rw"), flag(t.Exec, "exec", "noexec"), flag(t.SUID, "suid", "nosuid"),
		flag(t.Dev, "dev", "nodev"), "notmpcopyup",
	}
	// Podman knows size and mode, and not uid, gid or nr_inodes. It passes the value of size on as it is, and the OCI
	// runtime joins all options with commas, so these follow the size. 50% is the kernel's default.
	size, rest := "size=50%", []string(nil)
	for _, option := range t.Data {
		switch key, _, _ := strings.Cut(option, "="); key {
		case "mode":
			flags = append(flags, option)
		case "size":
			size = option
		default:
			rest = append(rest, option)
		}
	}
	flags = append(flags, strings.Join(slices.Insert(rest, 0, size), ","))
	return spec.Mount{Type: "tmpfs", Source: "tmpfs", Destination: t.Target, Options: flags}
}

// moreLimits adds the limits of c.Options to those of c.Resources.
func moreLimits(res *spec.LinuxResources, c runtime.ContainerSpec) {
	if c.CPUSet != "" {
		res.CPU = cmp.Or(res.CPU, &spec.LinuxCPU{})
		res.CPU.Cpus = c.CPUSet
	}
	if c.Swap != 0 && res.Memory != nil && res.Memory.Swap != nil {
		together := c.MemoryLimit + c.Swap
		if c.Swap < 0 {
			together = -1
		}
		res.Memory.Swap = &together
	}
}

// writeSeccomp puts c.SeccompText into a file, since Podman takes only a path. Podman reads it while it creates the
// container; call remove after that.
func writeSeccomp(c *runtime.ContainerSpec) (remove func(), err error) {
	if c.SeccompText == "" {
		return func() {}, nil
	}
	dir, err := os.MkdirTemp(execDir, "rookery-seccomp-")
	if err != nil {
		return nil, fmt.Errorf("write the seccomp profile: %w", err)
	}
	remove = func() { os.RemoveAll(dir) } // in memory, and gone with it
	c.SeccompProfile = dir + "/profile.json"
	if err := os.WriteFile(c.SeccompProfile, []byte(c.SeccompText), 0o600); err != nil {
		remove()
		return nil, fmt.Errorf("write the seccomp profile: %w", err)
	}
	return remove, nil
}
