package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/securitycontext"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
)

// optionProblems says what is wrong with a pod's options. Admission has checked them, unless the pod came through a
// peer of another version.
func optionProblems(pod *v1.Pod, options podoptions.Options) (problems []string) {
	for _, err := range options.Validate(nil, &pod.Spec) {
		problems = append(problems, fmt.Sprintf("annotation %s: %v", podoptions.Annotation, err))
	}
	return problems
}

func applySandboxOptions(s *runtime.SandboxSpec, options podoptions.Options) {
	if s.HostUTS = options.HostUTS; s.HostUTS {
		s.Hostname = ""
	}
	if s.Sysctls == nil {
		s.Sysctls = maps.Clone(options.Sysctls)
	} else {
		maps.Copy(s.Sysctls, options.Sysctls)
	}
}

// applyOptions completes a container whose spec has all that the pod's own fields say, and the option User.
func applyOptions(out *runtime.ContainerSpec, pod *v1.Pod, o podoptions.Process, image runtime.Image) error {
	out.GroupNames, out.Umask, out.HostCgroups, out.SeccompText = slices.Clone(o.Groups), o.Umask, o.HostCgroups, o.Seccomp
	out.ProcUnmasked = out.ProcUnmasked || o.UnmaskPaths
	out.StopSignal = cmp.Or(o.StopSignal, out.StopSignal)
	out.Init = o.Init && !pod.Spec.HostPID && !isTrue(pod.Spec.ShareProcessNamespace) // else PID 1 is another's
	out.PidsLimit, out.CPUSet, out.Swap = o.PidsLimit, o.CPUSet, o.Swap
	out.OOMScoreAdj = cmp.Or(o.OOMScoreAdj, out.OOMScoreAdj)
	for _, name := range slices.Sorted(maps.Keys(o.Ulimits)) {
		out.Ulimits = append(out.Ulimits, runtime.Ulimit{Name: name, Soft: o.Ulimits[name].Soft, Hard: o.Ulimits[name].Hard})
	}
	out.UnsetEnv = slices.Clone(o.UnsetEnv)
	if o.Docker {
		applyDockerDefaults(out, image)
		o.ShmSize = cmp.Or(o.ShmSize, podoptions.DockerShmSize)
	}
	if o.WholeLog {
		out.LogMaxBytes = 1 << 50 // 0 would leave it to the engine's configuration
	}
	if o.RawSockets {
		grantRoot(out, image, "NET_RAW")
	}
	return errors.Join(applyNoEntrypoint(out, o, image), applyTmpfs(out, pod, o), applyDevices(out, o))
}

func applyDockerDefaults(out *runtime.ContainerSpec, image runtime.Image) {
	out.KeepPasswd = true
	if strings.Contains(cmp.Or(out.User, image.User), ":") {
		out.ImageGroups = false
	}
	podmans := []string{"container"}
	if !out.TTY {
		podmans = append(podmans, "TERM")
	}
	for _, name := range podmans {
		if !slices.ContainsFunc(image.Env, func(v string) bool { return strings.HasPrefix(v, name+"=") }) {
			out.UnsetEnv = append(out.UnsetEnv, name)
		}
	}
	grantRoot(out, image, "AUDIT_WRITE", "MKNOD")
}

// grantRoot adds capabilities that Docker has by default and Podman does not, unless they are dropped. Podman makes an
// added capability ambient for a user other than root, who has none in Docker: such a user gets nothing.
func grantRoot(out *runtime.ContainerSpec, image runtime.Image, capabilities ...string) {
	user, _, _ := strings.Cut(cmp.Or(out.User, image.User), ":")
	if user != "" && user != "0" && user != "root" || out.Privileged {
		return
	}
	said := slices.Concat(out.CapAdd, out.CapDrop)
	for _, name := range capabilities {
		if !slices.Contains(said, "ALL") && !slices.Contains(said, name) {
			out.CapAdd = append(out.CapAdd, name)
		}
	}
}

func applyNoEntrypoint(out *runtime.ContainerSpec, o podoptions.Process, image runtime.Image) error {
	if !o.NoEntrypoint || len(out.Command) > 0 {
		return nil
	}
	if out.Command, out.Args = out.Args, nil; len(out.Command) == 0 {
		out.Command = image.Cmd
	}
	if len(out.Command) == 0 {
		return errors.New("there is nothing to run: the entrypoint is left out and the image has no CMD; give a command")
	}
	return nil
}

func applyTmpfs(out *runtime.ContainerSpec, pod *v1.Pod, o podoptions.Process) error {
	for _, target := range slices.Sorted(maps.Keys(o.Tmpfs)) {
		t, err := podoptions.ParseTmpfs(o.Tmpfs[target])
		if err != nil {
			return fmt.Errorf("tmpfs %s: %w", target, err)
		}
		out.Tmpfs = append(out.Tmpfs,
			runtime.Tmpfs{Target: target, ReadOnly: t.ReadOnly, Exec: t.Exec, SUID: t.SUID, Dev: t.Dev, Data: t.Data})
	}
	const shm = "/dev/shm"
	_, taken := o.Tmpfs[shm]
	taken = taken || slices.ContainsFunc(out.Mounts, func(m runtime.Mount) bool { return path.Clean(m.Target) == shm })
	if o.ShmSize > 0 && !taken && !pod.Spec.HostIPC {
		size := "size=" + strconv.FormatInt(o.ShmSize, 10)
		out.Tmpfs = append(out.Tmpfs, runtime.Tmpfs{Target: shm, Data: []string{"mode=1777", size}})
	}
	return nil
}

func applyDevices(out *runtime.ContainerSpec, o podoptions.Process) error {
	out.CDIDevices = slices.Clone(o.CDIDevices)
	for _, d := range o.Devices {
		out.SharedDevices = append(out.SharedDevices,
			runtime.Device{Source: d.Path, Target: cmp.Or(d.Target, d.Path), Permissions: cmp.Or(d.Permissions, "rwm")})
	}
	for _, text := range o.DeviceRules {
		rule, err := podoptions.ParseDeviceRule(text)
		if err != nil {
			return fmt.Errorf("device rule %q: %w", text, err)
		}
		out.DeviceRules = append(out.DeviceRules, runtime.DeviceRule(rule))
	}
	return nil
}

// Exec translates the command of a pods/exec request, which may carry a [podoptions.Exec]. An error is in the user's words.
func Exec(pod *v1.Pod, options podoptions.Options, c *v1.Container, command []string) (runtime.ExecOptions, error) {
	asked, command, err := podoptions.CutExec(command)
	if err != nil || asked == nil {
		return runtime.ExecOptions{Command: command}, err
	}
	o := options.Container(c.Name).Process
	// The right to exec does not by itself include the right to be root: the pod's author has to allow that.
	if !o.Docker {
		return runtime.ExecOptions{}, fmt.Errorf("container %s does not let a command choose its user, directory or "+
			"environment: it lacks the option docker in the annotation %s", c.Name, podoptions.Annotation)
	}
	out := runtime.ExecOptions{Command: command, WorkDir: asked.WorkDir, Env: asked.Env}
	if asked.User != "" {
		nonRoot := isTrue(securitycontext.DetermineEffectiveSecurityContext(pod, c).RunAsNonRoot)
		out.User = &runtime.ExecUser{Name: asked.User, Groups: slices.Clone(o.Groups), NonRoot: nonRoot}
		for _, gid := range podGroups(pod) {
			out.User.Groups = append(out.User.Groups, strconv.FormatInt(gid, 10))
		}
	}
	return out, nil
}
