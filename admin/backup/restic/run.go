package restic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/internal/thread"
)

const (
	program = "restic"
	// stopTime is how long restic may take to remove its lock when it is told to end.
	stopTime = 10 * time.Second
	// oomScore has the kernel kill restic before pods. It would inherit the daemon's protection.
	oomScore = "1000"
)

// call is one run of restic.
type call struct {
	args   []string
	env    []string
	mount  *mount       // nil: none
	stdout io.Writer    // nil: it is dropped
	stderr func([]byte) // gets each line; may be nil
}

// ask runs a command that takes moments, and returns what it prints.
func (r Repository) ask(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, answerTime, fmt.Errorf("no answer within %v", answerTime))
	defer cancel()
	var out bytes.Buffer
	err := r.run(ctx, call{args: args, stdout: &out})
	return out.Bytes(), err
}

func (r Repository) run(ctx context.Context, c call) error {
	cmd, err := r.command(ctx, c)
	if err != nil {
		return err
	}
	var said lastLines
	stderr := &lineWriter{each: func(line []byte) {
		if said.add(line); c.stderr != nil {
			c.stderr(line)
		}
	}}
	cmd.Stdout, cmd.Stderr = c.stdout, stderr
	err = thread.Run(func() error {
		if err := prepareThread(c.mount); err != nil {
			return err
		}
		if err := cmd.Start(); err != nil {
			return err
		}
		// It fails only if restic has ended already, which Wait tells.
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte(oomScore), 0)
		return cmd.Wait()
	})
	if stderr.flush(); err != nil {
		return r.explain(ctx, c.args[0], err, said)
	}
	return nil
}

// command has neither the password nor the address among its arguments, which every user of the machine can read.
func (r Repository) command(ctx context.Context, c call) (*exec.Cmd, error) {
	env := append(r.environment(), c.env...)
	if err := errors.Join(Installed(), r.reachable(env)); err != nil {
		return nil, err
	}
	args := append(slices.Clone(c.args), "--password-file", "/dev/stdin")
	if r.Dir == "" {
		args = append(args, "--no-cache")
	} else {
		temporary := filepath.Join(r.Dir, "tmp") // /tmp may be in memory
		if err := os.MkdirAll(temporary, 0o700); err != nil {
			return nil, fmt.Errorf("make a directory for restic: %w", err)
		}
		args, env = append(args, "--cache-dir", filepath.Join(r.Dir, "cache")), append(env, "TMPDIR="+temporary)
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Stdin = env, bytes.NewReader(r.Password)
	if c.mount != nil {
		cmd.Dir = c.mount.top
	}
	// At SIGINT restic removes its lock. In a daemon it gets no terminal, so ssh fails instead of asking.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGINT, Setsid: r.Dir != ""}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGINT) }, stopTime
	return cmd, nil
}

// Credentials are the variables of an environment with which restic signs in to S3 or a REST server.
func Credentials(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return !slices.Contains([]string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN",
			"AWS_DEFAULT_REGION", "RESTIC_REST_USERNAME", "RESTIC_REST_PASSWORD"}, name)
	})
}

// environment is that of this process, so that proxies, CAs and restic's own tuning apply. Later values win.
func (r Repository) environment() []string {
	// Each thread has buffers of its own, and by default Go lets the heap grow to twice what is used.
	env := []string{"GOMAXPROCS=2", "GOGC=20"}
	if me, err := user.Current(); err == nil { // systemd sets no HOME
		env = append(env, "HOME="+me.HomeDir)
	}
	inherited := slices.DeleteFunc(os.Environ(), func(pair string) bool {
		return slices.ContainsFunc([]string{"RESTIC_PASSWORD", "RESTIC_REPOSITORY", "GOGC=", "GOMEMLIMIT=", "NOTIFY_SOCKET="},
			func(prefix string) bool { return strings.HasPrefix(pair, prefix) })
	})
	return slices.Concat(env, inherited, Credentials(r.Credentials), []string{"RESTIC_REPOSITORY=" + r.Address})
}

// reachable refuses what restic would go about in a harmful way.
func (r Repository) reachable(env []string) error {
	if err := checkAddress(r.Address); err != nil {
		return err
	}
	if filepath.IsAbs(r.Address) { // it would create the directory, on the disk below the mount point
		if _, err := os.Stat(r.Address); err != nil {
			return fmt.Errorf("open the restic repository: %w; mount the disk or the share, or make the directory", err)
		}
	}
	if !strings.HasPrefix(r.Address, "s3:") || lookup(env, "AWS_ACCESS_KEY_ID") != "" {
		return nil
	}
	// It would ask the machine's cloud for keys, at an address that anybody may have on a LAN.
	for _, file := range []string{lookup(env, "AWS_SHARED_CREDENTIALS_FILE"), lookup(env, "HOME") + "/.aws/credentials"} {
		if _, err := os.Stat(file); err == nil {
			return nil
		}
	}
	return fmt.Errorf("there are no keys for %s: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "+
		"or write ~/.aws/credentials", redact(r.Address))
}

func lookup(env []string, name string) string {
	for _, pair := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}

// maxLine is how much of a line is kept. One of progress names the files that are being read.
const maxLine = 64 << 10

// lineWriter calls each for the lines that are written to it.
type lineWriter struct {
	each func(line []byte)
	line []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		w.line = append(w.line, part[:min(len(part), maxLine-len(w.line))]...)
		if part[len(part)-1] == '\n' {
			w.flush()
		}
	}
	return len(p), nil
}

func (w *lineWriter) flush() {
	// Some versions clear the line first, also where there is no terminal.
	if line := bytes.TrimSpace(bytes.ReplaceAll(w.line, []byte("\x1b[2K"), nil)); len(line) > 0 {
		w.each(line)
	}
	w.line = w.line[:0]
}
