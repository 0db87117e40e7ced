package podman

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/thread"
	"github.com/rundigitalplatform/rookery/runtime"
)

func TestNeedsInfra(t *testing.T) {
	for _, tt := range []struct {
		in   runtime.SandboxSpec
		want bool
	}{
		{runtime.SandboxSpec{Sysctls: map[string]string{"net.core.somaxconn": "9"}}, false},
		{runtime.SandboxSpec{HostNetwork: true, HostIPC: true, HostPID: true}, false},
		{runtime.SandboxSpec{ShareProcesses: true}, true},
		{runtime.SandboxSpec{IDs: runtime.IDRange{First: 1 << 20, Size: 1}}, true},
		{runtime.SandboxSpec{Handler: "kata"}, true},
		{runtime.SandboxSpec{SELinux: []string{"level:s0:c1,c2"}}, true},
	} {
		if needsInfra(tt.in) != tt.want {
			t.Errorf("%+v: want %t", tt.in, tt.want)
		}
	}
}

// pinTest is one test's owner on the service of [TestConformance].
type pinTest struct {
	*testing.T
	service *service
	r       *Runtime
}

func testPins(t *testing.T, s *service) {
	for name, test := range map[string]func(pinTest){
		"Sysctls": testSysctls, "Ends": testEnds, "Leftovers": testLeftovers, "Fallback": testFallback, "Earlier": testEarlier,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(pinTest{t, s, newRuntime(t, s.socket, "pins-"+name)})
		})
	}
}

func (t pinTest) must(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (t pinTest) run(spec runtime.SandboxSpec) runtime.Sandbox {
	t.Helper()
	spec.Name = t.r.owner + spec.Name
	s, err := t.r.RunSandbox(t.Context(), spec)
	t.must(err)
	return s
}

// start runs a container in a sandbox.
func (t pinTest) start(s runtime.Sandbox, name string, mounts ...runtime.Mount) runtime.Container {
	t.Helper()
	id, err := t.r.CreateContainer(t.Context(), s.ID, runtime.ContainerSpec{Name: s.Name + name, Image: guestImage, Mounts: mounts})
	t.must(err)
	t.must(t.r.StartContainer(t.Context(), id))
	all := t.inspect(s).Containers
	return all[len(all)-1]
}

func (t pinTest) inspect(s runtime.Sandbox) runtime.Sandbox {
	t.Helper()
	s, err := t.r.Inspect(t.Context(), s.ID)
	t.must(err)
	return s
}

func (t pinTest) read(path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	t.must(err)
	return strings.Join(strings.Fields(string(text)), " ")
}

// remove removes a sandbox, and checks that nothing is left of it.
func (t pinTest) remove(s runtime.Sandbox) {
	t.Helper()
	t.must(t.r.RemoveSandbox(t.Context(), s.ID))
	t.nothingOf(s)
}

func (t pinTest) nothingOf(s runtime.Sandbox) {
	t.Helper()
	groups, err := t.r.cgroups()
	t.must(err)
	paths := []string{filepath.Join(t.r.pins, s.ID)}
	for _, mount := range groups.all {
		paths = append(paths, mount+cgroupfsGroup(s.ID), mount+systemdGroup(s.ID))
	}
	for _, path := range paths {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is left: %v", path, err)
		}
	}
}

// A sandbox has its sysctls, and the host keeps its own. In CRI-O a value could name another sysctl (CVE-2022-0811).
func testSysctls(t pinTest) {
	want := map[string]string{
		"net.core.somaxconn": "77", pingGroups: "5 6", "kernel.shmmni": "77", "fs.mqueue.msg_max": "77",
		"kernel.domainname": "lan+net.core.somaxconn=78",
	}
	host := map[string]string{}
	for name := range want {
		host[name] = t.read(sysctlPath(name))
	}
	// These ask for what the host has, so that a fault cannot change it.
	for _, spec := range []runtime.SandboxSpec{{HostNetwork: true}, {HostIPC: true}, {HostUTS: true}} {
		spec.Name, spec.Sysctls = t.r.owner+"-refused", host
		if _, err := t.r.RunSandbox(t.Context(), spec); err == nil || !strings.Contains(err.Error(), "whole machine") {
			t.Errorf("%+v: %v", spec, err)
		}
	}
	for name, value := range map[string]string{
		"net.core.somaxconn": "many", "net.core.nosuch": "1", "net.ipv4.tcp_available_congestion_control": "reno",
	} {
		for _, infra := range []bool{false, true} {
			spec := runtime.SandboxSpec{Name: t.r.owner + "-refused", ShareProcesses: infra, Sysctls: map[string]string{name: value}}
			if _, err := t.r.RunSandbox(t.Context(), spec); !errors.Is(err, runtime.ErrBadSysctl) || !strings.Contains(err.Error(), name) {
				t.Errorf("%s=%s, infra container %v: %v", name, value, infra, err)
			}
		}
	}
	s := t.run(runtime.SandboxSpec{Sysctls: want})
	defer t.remove(s)
	c := t.start(s, "a")
	for name, value := range want {
		var out strings.Builder
		_, err := t.r.Exec(t.Context(), c.ID, runtime.ExecOptions{
			Command: []string{guestProgram, "readfile", sysctlPath(name)}, Streams: runtime.Streams{Stdout: &out},
		})
		if have := strings.Join(strings.Fields(out.String()), " "); err != nil || have != value || s.PID != 0 {
			t.Errorf("%s is %q in a sandbox with PID %d: %v", name, have, s.PID, err)
		}
		if now := t.read(sysctlPath(name)); now != host[name] {
			t.Errorf("the host's %s was %q, and is %q", name, host[name], now)
		}
	}
}

// A sandbox that has lost a part does not run, and gets no container.
func testEnds(t pinTest) {
	for name, end := range map[string]func(p pins, group string) error{
		"reboot":        func(p pins, _ string) error { return unix.Unmount(p.path(pinUTS), unix.MNT_DETACH) },
		"daemon-killed": func(p pins, _ string) error { return os.Remove(p.path(pinReady)) },
		"fenced":        func(_ pins, group string) error { return setting{path: group + "/pids.max", value: "0"}.write() },
	} {
		if name == "fenced" && t.r.Unenforced().Processes {
			continue
		}
		s := t.run(runtime.SandboxSpec{Name: name})
		group, err := t.r.Group(&s)
		t.must(err)
		_, err = t.r.Freezer(&s)
		t.must(err)
		t.must(end(pinsOf(s.ID, s.Labels), group))
		if now := t.inspect(s); !s.Running || now.Running || now.NetNS != "" {
			t.Errorf("%s: it was %+v, and is %+v", name, s, now)
		}
		_, err = t.r.CreateContainer(t.Context(), s.ID, runtime.ContainerSpec{Name: s.Name + "a", Image: guestImage})
		if name != "fenced" && !errors.Is(err, errNoGroup) {
			t.Errorf("%s: a new container: %v", name, err)
		}
		t.remove(s)
	}
}

// A pod that is removed by hand leaves nothing, not even in a container that has mounted its pins.
func testLeftovers(t pinTest) {
	s, other := t.run(runtime.SandboxSpec{Name: "a"}), t.run(runtime.SandboxSpec{Name: "b"})
	defer t.remove(other)
	c := t.start(s, "a")
	conmon, err := t.r.inspect(t.Context(), c.ID)
	t.must(err)
	for _, pid := range []int{c.PID, conmon.State.ConmonPid} { // fencing counts on both
		for _, line := range strings.Fields(t.read(fmt.Sprintf("/proc/%d/cgroup", pid))) {
			groups, err := t.r.cgroups()
			t.must(err)
			if (groups.v2 && strings.HasPrefix(line, "0::") || !groups.v2 && strings.Contains(line, ":pids:")) && !strings.Contains(line, s.ID) {
				t.Errorf("process %d is not in the pod's control group: %s", pid, line)
			}
		}
	}
	mounts := fmt.Sprintf("/proc/%d/mountinfo", t.start(other, "a", runtime.Mount{Source: t.r.pins, Target: "/pins"}).PID)
	if !strings.Contains(t.read(mounts), "/pins/"+s.ID) {
		t.Fatal("the container has no copy of the pins")
	}
	if out, err := t.service.command("pod", "rm", "--force", "--time", "0", s.ID).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if list, err := t.r.List(t.Context(), nil); err != nil || len(list) != 1 || !list[0].Running {
		t.Errorf("there are %+v, %v", list, err)
	}
	t.nothingOf(s)
	if strings.Contains(t.read(mounts), s.ID) {
		t.Error("the container keeps the namespaces alive")
	}
}

// A sandbox that cannot be pinned gets an infra container.
func testFallback(t pinTest) {
	t.r.log = slog.New(slog.DiscardHandler)
	t.r.pins = "/proc/none"
	s := t.run(runtime.SandboxSpec{})
	defer t.remove(s)
	if !s.Running || s.PID == 0 {
		t.Errorf("it is %+v", s)
	}
}

// A sandbox of an earlier version is adopted, and new containers join its infra container.
func testEarlier(t pinTest) {
	earlier := pinTest{t.T, t.service, newRuntimeWith(t, Config{Socket: t.service.socket, Owner: t.r.owner, AlwaysInfra: true})}
	s := earlier.run(runtime.SandboxSpec{})
	defer t.remove(s)
	if list, err := t.r.List(t.Context(), nil); err != nil || len(list) != 1 || !list[0].Running || list[0].PID != s.PID {
		t.Fatalf("adopted %+v, %v", list, err)
	}
	c := t.start(s, "a")
	for _, name := range []string{pinNet, pinIPC, pinUTS} {
		its, err := os.Stat(fmt.Sprintf("/proc/%d/ns/%s", c.PID, name))
		infras, infraErr := os.Stat(fmt.Sprintf("/proc/%d/ns/%s", s.PID, name))
		if t.must(errors.Join(err, infraErr)); !os.SameFile(its, infras) {
			t.Errorf("the container has another %s namespace", name)
		}
	}
}

// Pins are of no use to a Podman in another mount namespace.
func TestSharesMounts(t *testing.T) {
	requirePodman(t)
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	e := newEngine(socket)
	if !e.sharesMounts(t.Context()) {
		t.Error("this process does not share its own mounts")
	}
	if err := thread.Run(func() error {
		err := thread.UnshareMounts()
		if err == nil && e.sharesMounts(t.Context()) {
			t.Error("mounts are shared with another namespace")
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}
