package podoptions

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"

	v1 "k8s.io/api/core/v1"
)

// execPrefix begins the first word of a command that carries an [Exec]. pods/exec passes on nothing but the command.
const execPrefix = "--rookery-exec="

// SecretPrefix begins the names of a container's variables that hold secret parts of its commands. In a health check or
// a hook, a word or a variable's value that is exactly $(NAME) stands for such a variable.
const SecretPrefix = "ROOKERY_SECRET_"

// SecretsFeature is among the declared features of a Node whose peer resolves those references.
const SecretsFeature = "RookerySecretReferences"

// Exec are the options of `docker exec` that pods/exec lacks. Only a container with [Process.Docker] takes them, and one
// with runAsNonRoot never runs a command as root.
type Exec struct {
	User    string   `json:"user,omitempty"`    // as [Process.User]; empty: the container's
	WorkDir string   `json:"workdir,omitempty"` // absolute; empty: the container's
	Env     []string `json:"env,omitempty"`     // NAME=VALUE, on top of the container's
}

// Command is what to send to pods/exec so that command runs with these options. Without any it is command itself.
func (e Exec) Command(command []string) []string {
	if e.User == "" && e.WorkDir == "" && len(e.Env) == 0 {
		return command
	}
	text, _ := json.Marshal(e) // strings always encode
	return append([]string{execPrefix + string(text)}, command...)
}

// Validate says what is wrong with the options, in the user's words.
func (e Exec) Validate() error {
	if e.User != "" {
		if err := checkUser(e.User); err != nil {
			return fmt.Errorf("user %q: %w", e.User, err)
		}
	}
	if e.WorkDir != "" && !path.IsAbs(e.WorkDir) {
		return fmt.Errorf("the working directory %q must be an absolute path", e.WorkDir)
	}
	for _, variable := range e.Env {
		if name, _, found := strings.Cut(variable, "="); !found || name == "" || strings.Contains(variable, "\x00") {
			return fmt.Errorf("the variable %q must be written as NAME=VALUE", name)
		}
	}
	return nil
}

// CutExec undoes [Exec.Command]. The options are nil if the command carries none.
func CutExec(command []string) (*Exec, []string, error) {
	if len(command) == 0 || !strings.HasPrefix(command[0], execPrefix) {
		return nil, command, nil
	}
	var e Exec
	if err := decode(strings.TrimPrefix(command[0], execPrefix), &e); err != nil {
		return nil, nil, fmt.Errorf("read the options of the command: %w", err)
	}
	if len(command) == 1 {
		return nil, nil, errors.New("you must specify a command")
	}
	return &e, command[1:], e.Validate()
}

// HasRoot tells whether a command in the container may run as root, with the capabilities to handle the files of others.
func HasRoot(c *v1.Container) bool {
	security := cmp.Or(c.SecurityContext, &v1.SecurityContext{})
	return !*cmp.Or(security.RunAsNonRoot, new(false)) && (security.Capabilities == nil || len(security.Capabilities.Drop) == 0)
}

// NotStarted is the runtime's reason for which a command could not be run.
type NotStarted string

func (n NotStarted) Error() string { return string(n) }

// Code is the exit code that Docker and shells have for it. The API has only the runtime's words.
func (n NotStarted) Code() int {
	if lower := strings.ToLower(string(n)); strings.Contains(lower, "not found") || strings.Contains(lower, "no such file") {
		return 127
	}
	return 126
}
