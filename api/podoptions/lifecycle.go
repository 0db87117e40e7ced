package podoptions

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Lifecycle are options for when a container starts and starts again, and for its health. They are for the containers
// of a pod, not for its init containers.
type Lifecycle struct {
	// Restart replaces the restartPolicy Always. Under another one it has no effect.
	Restart *Restart `json:"restart,omitempty"`
	// Healthcheck, even an empty one, has the container checked as Docker does. What it leaves out is the image's.
	Healthcheck *Healthcheck `json:"healthcheck,omitempty"`
	DependsOn   []Dependency `json:"dependsOn,omitempty"`
	// PostStart and PreStop run in order, after the hook of the same name in the container's spec.
	PostStart []Hook `json:"postStart,omitempty"`
	PreStop   []Hook `json:"preStop,omitempty"`
}

// RestartPolicy says after which of its own ends a container starts again.
type RestartPolicy string

// The restart policies, by Docker's names.
const (
	RestartNo        RestartPolicy = "no"
	RestartOnFailure RestartPolicy = "on-failure"
	RestartAlways    RestartPolicy = "always"
)

// Restart is Docker's restart policy. A container that is not restarted stays ended in a pod that goes on running. One
// that its machine has interrupted always starts again.
type Restart struct {
	Policy RestartPolicy `json:"policy"`
	// MaxAttempts bounds the restarts; 0: nothing does. A run that lasts for Window resets the count; 0: none does.
	MaxAttempts int             `json:"maxAttempts,omitempty"`
	Window      metav1.Duration `json:"window,omitzero"`
	// Delay is the time between an end and the next start; 0: a backoff.
	Delay metav1.Duration `json:"delay,omitzero"`
}

// Healthcheck is Docker's HEALTHCHECK. It decides whether a container is ready, and never restarts it.
type Healthcheck struct {
	// Test is NONE, CMD and a command, or CMD-SHELL and a line for the shell.
	Test          []string        `json:"test,omitempty"`
	Interval      metav1.Duration `json:"interval,omitzero"`
	Timeout       metav1.Duration `json:"timeout,omitzero"`
	StartPeriod   metav1.Duration `json:"startPeriod,omitzero"`
	StartInterval metav1.Duration `json:"startInterval,omitzero"`
	Retries       int             `json:"retries,omitempty"`
}

// The first words of [Healthcheck.Test].
const (
	TestNone    = "NONE"
	TestCommand = "CMD"
	TestShell   = "CMD-SHELL"
)

// Hook is a command that runs in a container. What it leaves out is the container's.
type Hook struct {
	Command []string `json:"command"`
	Exec
}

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

func (h Hook) validate(f *faults, name string, pod *v1.PodSpec, c *v1.Container) {
	f.require(len(h.Command) > 0, name, field.OmitValueType{}, "a hook must have a command")
	f.check(name, field.OmitValueType{}, h.Exec.Validate())
	f.require(h.User == "" || mayRun(h.User, pod, c), name, h.User, "the user "+nonRootRule)
}
