package main

import (
	"errors"
	"fmt"
	"os/exec"
	"syscall"

	"github.com/rundigitalplatform/rookery/cmd/rookery/embedded"
)

// execKubectl replaces this process by kubectl: the embedded one, or else the one on PATH. It returns only on failure.
func execKubectl(args, env []string) error {
	args = append([]string{"kubectl"}, args...)
	if embedded.Kubectl.Carried() {
		return embedded.Kubectl.ExecFromCache(args, env)
	}
	path, err := exec.LookPath("kubectl")
	if err != nil {
		return errors.New("this rookery was built without its kubectl and there is none on PATH: " +
			"build with `make build`, or install kubectl")
	}
	return fmt.Errorf("run %s: %w", path, syscall.Exec(path, args, env))
}

// execDelivery replaces this process by cmd/delivery. args begin with its role, such as "sync". It returns only on failure.
func execDelivery(args, env []string) error {
	return embedded.Delivery.ExecFromCache(append([]string{"rookery"}, args...), env)
}
