package runtimetest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/runtimetest/guest"
)

// guestSays runs a verb of the guest in a container, and returns what it printed on both streams.
func (f *fixture) guestSays(id string, opts runtime.ExecOptions, args ...string) string {
	f.t.Helper()
	var out buffer
	opts.Command, opts.Stdout, opts.Stderr = append([]string{f.Program}, args...), &out, &out
	_, err := f.rt.Exec(f.ctx, id, opts)
	f.must(fmt.Sprint("exec ", args), err)
	return out.String()
}

func (f *fixture) wantMatch(what, text string, patterns ...string) {
	f.t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(text) {
			f.t.Errorf("%s: nothing matches %q in:\n%s", what, pattern, text)
		}
	}
}

// wantCreateErr tries a container that has to be refused with these words.
func (f *fixture) wantCreateErr(s runtime.Sandbox, spec runtime.ContainerSpec, words string) {
	f.t.Helper()
	if _, err := f.rt.CreateContainer(f.ctx, s.ID, spec); err == nil || !strings.Contains(err.Error(), words) {
		f.t.Errorf("%s: the error is %v, want %q", spec.Name, err, words)
	}
}

// testExecOptions: a command's own variables, and that it does not become root where it must not.
func testExecOptions(t *testing.T, f *fixture) {
	spec := f.spec("a")
	spec.User, spec.GroupNames, spec.Env = "5:6", []string{"7"}, []runtime.EnvVar{{Name: "A", Value: "old"}, {Name: "X_1", Value: "x =y"}}
	id := f.start(f.sandbox("pod"), spec)
	f.user(id, runtime.User{UID: 5, GID: 6, Groups: []int64{7}})
	opts := runtime.ExecOptions{Env: []string{"A=b=c"}, User: &runtime.ExecUser{Name: "8", NonRoot: true}}
	if have := f.guestSays(id, opts, "env", "A"); have != "b=c\n" {
		t.Errorf("A is %q", have)
	}
	refers := runtime.ExecOptions{Env: []string{"B=$(X_1)"}, ReferencePrefix: "X_"}
	have := f.guestSays(id, refers, "env", "B") + f.guestSays(id, refers, "echo", "$(X_1)", "$(A)", "-$(X_1)")
	if have != "x =y\nx =y $(A) -$(X_1)\n" {
		t.Errorf("with references, the commands print %q", have)
	}
	for _, name := range []string{"0", "00:5", "root"} {
		opts := runtime.ExecOptions{Command: []string{f.Program, "echo"}, User: &runtime.ExecUser{Name: name, NonRoot: true}}
		_, err := f.rt.Exec(f.ctx, id, opts)
		f.wantErr("exec as "+name, err, runtime.ErrRoot)
	}
}

// testExecUser: the IDs, groups, capabilities, home and directory of a command with another user.
func testExecUser(t *testing.T, f *fixture) {
	s := f.sandbox("pod")
	spec := f.spec("user")
	spec.User, spec.CapDrop, spec.CapAdd = guest.User, []string{"ALL"}, []string{"CHOWN"}
	root, user := f.start(s, f.spec("root")), f.start(s, spec)
	as := func(id, name string, groups ...string) string {
		opts := runtime.ExecOptions{User: &runtime.ExecUser{Name: name, Groups: groups}}
		return f.guestSays(id, opts, "readfile", "/proc/self/status")
	}
	f.wantMatch("by name", as(root, guest.User, "7"), `^Uid:\t1000\t`, `^Gid:\t1500\t`, `^Groups:\t7 1500 1600 `, `^CapEff:\t0+$`)
	f.wantMatch("with a group", as(root, guest.User+":5"), `^Gid:\t5\t`, `^Groups:\t5 $`)
	f.wantMatch("as root", as(user, "root", "extra"), `^Uid:\t0\t`, `^Groups:\t0 1600 `, `^CapEff:\t0+1$`)
	f.wantMatch("directory", f.guestSays(root, runtime.ExecOptions{WorkDir: "/etc"}, "readfile", "group"), `^extra:`)
	unknown := runtime.ExecOptions{Command: []string{f.Program, "echo"}, User: &runtime.ExecUser{Name: "nemo"}}
	if _, err := f.rt.Exec(f.ctx, root, unknown); err == nil || !strings.Contains(err.Error(), "nemo") {
		t.Errorf("as a user that there is not: %v", err)
	}
}

// testProcessOptions: what the first process is given, as the kernel has it.
func testProcessOptions(t *testing.T, f *fixture) {
	s, err := f.rt.RunSandbox(f.ctx, runtime.SandboxSpec{
		Name: f.name("pod"), Hostname: "pod", Sysctls: map[string]string{"net.core.somaxconn": "77", "kernel.domainname": "lan"},
	})
	f.must("run", err)
	spec := f.spec("a")
	spec.User, spec.Options = "4321", runtime.Options{
		UnsetEnv: []string{"container", "TERM"}, GroupNames: []string{"extra"}, KeepPasswd: true, Umask: "0027", Init: true,
		Ulimits:     []runtime.Ulimit{{Name: "nofile", Soft: 100, Hard: 200}, {Name: "fsize", Soft: -1, Hard: -1}},
		SeccompText: `{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"names":["getcwd"],"action":"SCMP_ACT_LOG"}]}`,
	}
	id := f.listening(f.start(s, spec))
	read := func(path string) string { return f.guestSays(id, runtime.ExecOptions{}, "readfile", path) }
	f.wantMatch("status", read("/proc/1/status"), `^Name:\t.*init$`, `^Umask:\t0027$`, `^Groups:.*1600 `, `^Seccomp:\t2$`)
	f.wantMatch("limits", read("/proc/1/limits"), `^Max open files +100 +200 `, `^Max file size +unlimited +unlimited `)
	f.wantMatch("sysctls", read("/proc/sys/net/core/somaxconn")+read("/proc/sys/kernel/domainname"), `^77\nlan$`)
	if env := read("/proc/self/environ"); strings.Contains(env, "container=") || strings.Contains(env, "TERM=") {
		t.Errorf("the environment is %q", env)
	}
	f.wantMatch("environment", strings.ReplaceAll(read("/proc/1/environ"), "\x00", "\n"), `^HOME=/$`)
	if passwd := read("/etc/passwd"); strings.Contains(passwd, "4321") {
		t.Errorf("/etc/passwd is %q", passwd)
	}

	spec = f.spec("unlimited")
	spec.Ulimits = []runtime.Ulimit{{Name: "nofile", Soft: -1, Hard: -1}}
	id = f.start(s, spec)
	f.wantMatch("unlimited", read("/proc/1/limits"), `^Max open files +\d{4,} +\d{4,} `)
	spec = f.spec("too-many")
	spec.Ulimits = []runtime.Ulimit{{Name: "nofile", Soft: 1, Hard: 1 << 40}}
	f.wantCreateErr(s, spec, "this machine allows at most")
}

// testHostOptions: the machine's name and cgroup namespace.
func testHostOptions(t *testing.T, f *fixture) {
	s, err := f.rt.RunSandbox(f.ctx, runtime.SandboxSpec{Name: f.name("pod"), HostUTS: true})
	f.must("run", err)
	spec := f.spec("a")
	spec.HostCgroups = true
	pid := f.container(s, f.start(s, spec)).PID
	for ns, shared := range map[string]bool{"uts": true, "cgroup": true, "net": false} {
		its, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, ns))
		f.must("read its namespace", err)
		if own, err := os.Readlink("/proc/self/ns/" + ns); err != nil || (own == its) != shared {
			t.Errorf("its namespace is %s, the machine's %s: %v", its, own, err)
		}
	}
}

// testTmpfs: empty, with its options, also over the image's files and in place of the sandbox's /dev/shm.
func testTmpfs(t *testing.T, f *fixture) {
	s := f.sandbox("pod")
	spec := f.spec("a")
	spec.ReadOnlyRootfs, spec.Tmpfs = true, []runtime.Tmpfs{
		{Target: "/dev/shm", Data: []string{"mode=1777", "size=128m"}},
		{Target: "/new", Exec: true, Data: []string{"uid=5", "gid=6", "mode=0750", "size=1m"}},
		{Target: "/tmp", ReadOnly: true},
	}
	pid := f.container(s, f.start(s, spec)).PID
	mounts, err := mountinfo.GetMountsFromReader(f.open(fmt.Sprintf("/proc/%d/mountinfo", pid)), nil)
	f.must("read mounts", err)
	have := map[string][]string{}
	for _, m := range mounts {
		have[m.Mountpoint] = strings.Split(m.FSType+","+m.Options+","+m.VFSOptions, ",")
	}
	for target, want := range map[string]string{
		"/dev/shm": "tmpfs rw noexec size=131072k", "/new": "tmpfs rw nosuid nodev size=1024k mode=750 uid=5 gid=6", "/tmp": "tmpfs ro",
	} {
		for option := range strings.FieldsSeq(want) {
			if !slices.Contains(have[target], option) || slices.Contains(have["/new"], "noexec") {
				t.Errorf("%s is mounted %v, want %s", target, have[target], want)
			}
		}
	}
}

// testSharedDevices: several containers have one device, under names of their own, with the permissions asked for.
func testSharedDevices(t *testing.T, f *fixture) {
	// No driver has the major number 60, which is for local use: an open that the cgroup allows fails with ENXIO.
	const allowed, denied = "no such device", "not permitted"
	dir := t.TempDir()
	f.must("mount", unix.Mount("tmpfs", dir, "tmpfs", 0, "")) // /tmp may be nodev
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	card, link := filepath.Join(dir, "dri", "card0"), filepath.Join(dir, "pci-0000:00")
	f.must("mkdir", os.Mkdir(filepath.Dir(card), 0o755))
	f.must("mknod", unix.Mknod(card, unix.S_IFCHR|0o666, int(unix.Mkdev(60, 1))))
	f.must("link", os.Symlink(card, link))
	give := func(source, target, permissions string) runtime.Options {
		return runtime.Options{SharedDevices: []runtime.Device{{Source: source, Target: target, Permissions: permissions}}}
	}
	rule := func(minor int64) runtime.Options {
		return runtime.Options{DeviceRules: []runtime.DeviceRule{{Type: "a", Major: new(int64(60)), Minor: &minor, Access: "r"}}}
	}
	s := f.sandbox("pod")
	for name, tt := range map[string]struct {
		options    runtime.Options
		path, want string
	}{
		"directory":  {give(filepath.Dir(card), "/dev/gpu", "rwm"), "/dev/gpu/card0", allowed},
		"link":       {give(link, "/dev/stick", "r"), "/dev/stick", allowed},
		"write-only": {give(card, "/dev/stick", "w"), "/dev/stick", denied},
		"privileged": {give(link, "/dev/stick", "rwm"), "/dev/stick", allowed},
		"rule":       {rule(1), "/mnt/dri/card0", allowed},
		"other-rule": {rule(2), "/mnt/dri/card0", denied},
	} {
		spec := f.spec(name)
		spec.Options, spec.Privileged = tt.options, name == "privileged"
		spec.Mounts = []runtime.Mount{{Source: dir, Target: "/mnt"}}
		f.wantMatch(name, f.guestSays(f.start(s, spec), runtime.ExecOptions{}, "readfile", tt.path), tt.want)
	}
	spec := f.spec("missing")
	spec.Options = give(dir+"/none", "/dev/none", "rwm")
	f.wantCreateErr(s, spec, "this machine does not have it")
}
