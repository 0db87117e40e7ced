package dns01

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// Hook is a [Provider] that runs a program, with the arguments that lego's provider "exec" gives:
// "present" or "cleanup", the name, the value. What the program prints is dropped, because it may hold credentials
// and errors are shown to the users of a namespace.
type Hook struct {
	// Program is an absolute path.
	Program string
	// SecretFile is named to it in ROOKERY_DNS_SECRET_FILE. May be empty.
	SecretFile string
}

// Validate says why the program cannot be run. It does not run it.
func (h Hook) Validate() error {
	if !filepath.IsAbs(h.Program) {
		return fmt.Errorf("the hook %q is not an absolute path", h.Program)
	}
	if _, err := exec.LookPath(h.Program); err != nil {
		return err
	}
	if err := startable(h.Program); err != nil || h.SecretFile == "" {
		return err
	}
	_, err := readSecret(h.SecretFile)
	return err
}

// startable says why the kernel would not start a script, which it tells only as "no such file" or "exec format error".
func startable(program string) error {
	f, err := os.Open(program)
	if err != nil {
		return err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, 256)) // as much as the kernel reads
	if err != nil || bytes.HasPrefix(head, []byte("\x7fELF")) {
		return err
	}
	line, _, _ := strings.Cut(string(head), "\n")
	interpreter := strings.Fields(strings.TrimPrefix(line, "#!"))
	switch {
	case !strings.HasPrefix(line, "#!") || len(interpreter) == 0:
		return fmt.Errorf("the hook %s has to begin with a line such as #!/bin/sh, and no byte order mark before it", program)
	case strings.HasSuffix(line, "\r"):
		return fmt.Errorf("the hook %s has Windows line ends: save it with LF", program)
	}
	if _, err := os.Stat(interpreter[0]); err != nil {
		return fmt.Errorf("the interpreter of the hook %s: %w", program, err)
	}
	return nil
}

// Add implements [Provider].
func (h Hook) Add(ctx context.Context, r Record) error { return h.run(ctx, "present", r) }

// Remove implements [Provider].
func (h Hook) Remove(ctx context.Context, r Record) error { return h.run(ctx, "cleanup", r) }

func (h Hook) run(ctx context.Context, verb string, r Record) error {
	cmd := exec.CommandContext(ctx, h.Program, verb, r.Name, r.Value)
	cmd.Env = []string{"ROOKERY_DNS_ZONE=" + r.Zone, "ROOKERY_DNS_SECRET_FILE=" + h.SecretFile}
	// The rest of the daemon's environment has its own credentials.
	for _, name := range []string{"PATH", "HOME", "HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"} {
		if value, ok := os.LookupEnv(name); ok {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	// With its children, or one of them could add the record after it was cleaned up.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w; run it by hand on the leader to see what it prints", h.Program, verb, cmp.Or(ctx.Err(), err))
	}
	return nil
}
