package podoptions

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// validateLifecycle checks the [Lifecycle] of one container.
func (o Options) validateLifecycle(path *field.Path, pod *v1.PodSpec, c *v1.Container) field.ErrorList {
	f, l := &faults{path: path}, o.Container(c.Name).Lifecycle
	if !hasContainer(pod, c.Name) && !reflect.ValueOf(l).IsZero() {
		return field.ErrorList{field.Forbidden(path, "an init container has no restart, healthcheck, dependsOn or hooks")}
	}
	if l.Restart != nil {
		f.check("restart", field.OmitValueType{}, l.Restart.Validate())
	}
	if l.Healthcheck != nil {
		f.check("healthcheck", field.OmitValueType{}, l.Healthcheck.Validate())
	}
	for _, d := range l.DependsOn {
		f.check("dependsOn", d.Container, d.validate(pod))
	}
	f.require(!o.waitsForItself(c.Name), "dependsOn", c.Name, "the container would wait for itself")
	for _, h := range l.PostStart {
		h.validate(f, "postStart", pod, c)
	}
	for _, h := range l.PreStop {
		h.validate(f, "preStop", pod, c)
	}
	return f.list
}

func hasContainer(pod *v1.PodSpec, name string) bool {
	return slices.ContainsFunc(pod.Containers, func(c v1.Container) bool { return c.Name == name })
}

// Validate says what is wrong with the policy, in the user's words.
func (r Restart) Validate() error {
	switch {
	case !slices.Contains([]RestartPolicy{RestartNo, RestartOnFailure, RestartAlways}, r.Policy):
		return fmt.Errorf("%q is not a restart policy: write no, on-failure or always", r.Policy)
	case r.MaxAttempts < 0 || r.Window.Duration < 0 || r.Delay.Duration < 0:
		return errors.New("the number of attempts, the window and the delay must not be negative")
	}
	return nil
}

// Validate says what is wrong with the health check, in the user's words.
func (h Healthcheck) Validate() error {
	if min(h.Interval.Duration, h.Timeout.Duration, h.StartPeriod.Duration, h.StartInterval.Duration) < 0 || h.Retries < 0 {
		return errors.New("its durations and retries must not be negative")
	}
	switch {
	case len(h.Test) == 0 || h.Test[0] == TestNone:
	case h.Test[0] != TestCommand && h.Test[0] != TestShell:
		return fmt.Errorf("its test begins with %q: write CMD, CMD-SHELL or NONE before the command", h.Test[0])
	case len(h.Test) == 1:
		return fmt.Errorf("its test has no command after %s", h.Test[0])
	}
	return nil
}

func (d Dependency) validate(pod *v1.PodSpec) error {
	switch {
	case !slices.Contains([]Condition{WhenStarted, WhenHealthy, WhenCompleted}, d.Condition):
		return errors.New("the condition must be started, healthy or completed")
	case d.Kind == "" && d.Name == "":
		if !hasContainer(pod, d.Container) {
			return errors.New("the pod has no such container: name the kind and name of the workload that has it")
		}
	case !slices.Contains([]string{"Deployment", "DaemonSet", "Job"}, d.Kind):
		return errors.New("the kind must be Deployment, DaemonSet or Job")
	case d.Name == "" || d.Container == "":
		return errors.New("must have the names of a workload and of its container")
	}
	return nil
}

// waitsForItself follows a container's dependencies within its pod.
func (o Options) waitsForItself(name string) bool {
	seen := map[string]bool{}
	for open := []string{name}; len(open) > 0; open = open[1:] {
		for _, d := range o.Container(open[0]).DependsOn {
			if d.Kind == "" && !seen[d.Container] {
				seen[d.Container], open = true, append(open, d.Container)
			}
		}
	}
	return seen[name]
}

func (h Hook) validate(f *faults, name string, pod *v1.PodSpec, c *v1.Container) {
	f.require(len(h.Command) > 0, name, field.OmitValueType{}, "a hook must have a command")
	f.check(name, field.OmitValueType{}, h.Exec.Validate())
	own, all := cmp.Or(c.SecurityContext, &v1.SecurityContext{}), cmp.Or(pod.SecurityContext, &v1.PodSecurityContext{})
	if nonRoot := cmp.Or(own.RunAsNonRoot, all.RunAsNonRoot); nonRoot != nil && *nonRoot && h.User != "" {
		f.require(matches(`0*[1-9][0-9]*(:.*)?`, h.User), name, h.User, "the user must be a number other than 0 with runAsNonRoot")
	}
}
