package podoptions

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
