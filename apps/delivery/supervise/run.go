package supervise

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// pullTime is what a run may take beyond the Source's timeout. It ends no pull: the next run joins that.
const pullTime = time.Hour

// run does one run of a Source, and kills it when ctx ends.
func (s *Supervisor) run(ctx context.Context, source stored, memo []byte) (delivery.Result, error) {
	if s.cfg.Suspended != nil {
		return delivery.Result{}, s.cfg.Suspended
	}
	if err := cmp.Or(source.unreadable, error(source.Validate().ToAggregate())); err != nil {
		return delivery.Result{}, fmt.Errorf("%w; correct it with `rookery -n %s edit source %s`", err,
			source.Namespace, source.Name)
	}
	limit := pullTime + min(cmp.Or(source.Spec.Timeout.Duration, delivery.DefaultTimeout), 24*time.Hour)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	job := delivery.Job{
		Namespace: source.Namespace, Name: source.Name, Dir: filepath.Join(s.cfg.Dir, string(source.UID)), Memo: memo,
	}
	err := os.MkdirAll(job.Dir, 0o700)
	if err != nil {
		return delivery.Result{}, fmt.Errorf("make its directory on %s: %w", s.cfg.Self, err)
	}
	if job.Kubeconfig, err = s.cfg.Kubeconfig(delivery.JobUser, limit+time.Minute); err != nil {
		return delivery.Result{}, fmt.Errorf("issue the program's certificate: %w", err)
	}
	if source.Spec.Directory != nil {
		job.Directory = s.copyDirectory(ctx, source.Source, job.Dir)
	}
	result, err := s.execute(ctx, job, s.cfg.Log.With("source", job.Namespace+"/"+job.Name))
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("a run on %s has not ended within %s, and was killed", s.cfg.Self, limit)
	}
	return result, err
}

// execute starts the program in a mount namespace of its own, and waits for its Result. It inherits files.
func (s *Supervisor) execute(ctx context.Context, job delivery.Job, to *slog.Logger, files ...*os.File) (
	result delivery.Result, err error) {
	program, err := s.cfg.Program()
	if err != nil {
		return result, fmt.Errorf("on %s: %w", s.cfg.Self, err)
	}
	var answer bytes.Buffer
	log := &relay{log: to}
	cmd := exec.CommandContext(ctx, program, delivery.JobRole)
	cmd.Args[0], cmd.Dir, cmd.Env = "rookery-delivery", "/", environment(os.Environ())
	if job.Offline { // a proxy's address may have a password
		cmd.Env = environment(nil)
	}
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles, cmd.WaitDelay = &answer, log, files, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Setpgid: true}
	// It stays open until the program has ended, which ends by itself when the daemon's end is closed.
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return result, fmt.Errorf("start the program on %s: %w", s.cfg.Self, err)
	}
	unsent := json.NewEncoder(input).Encode(job)
	if err := cmd.Wait(); err != nil {
		return result, log.explain(s.cfg.Self, err)
	}
	if err := cmp.Or(unsent, json.Unmarshal(answer.Bytes(), &result)); err != nil {
		return delivery.Result{}, fmt.Errorf("read the program's result: %w", err)
	}
	return result, nil
}

// environment is the part of the daemon's that a run gets. The rest may have the site's credentials.
func environment(own []string) []string {
	passed := []string{"HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY", "ALL_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR", "TZ"}
	env := []string{"TMPDIR=/tmp"}
	for _, variable := range own {
		if name, _, _ := strings.Cut(variable, "="); slices.Contains(passed, strings.ToUpper(name)) {
			env = append(env, variable)
		}
	}
	return env
}
