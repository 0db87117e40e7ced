package manual

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// shell runs the steps of one page, or of the main path. Each command has a bash of its own, since its host may have crashed in between.
type shell struct {
	lab *lab.Lab
	dir string // has work/, where commands run, and what stands in for the machines' directories
	// variables are what commands have set, as NAME=VALUE: under "" for all hosts, and under a host's name those
	// that the lab sets for each, such as KUBECONFIG.
	variables map[string][]string
}

func shellIn(t *testing.T, l *lab.Lab) *shell {
	sh, err := newShell(l)
	if err != nil {
		t.Fatal(err)
	}
	return sh
}

func runPage(t *testing.T, sh *shell, file string, page Page) {
	for _, step := range page.Steps {
		if step.File != "" {
			if err := sh.write(step); err != nil {
				t.Fatalf("%s:%d: %v", file, step.Line, err)
			}
			continue
		}
		began := time.Now()
		out, err := sh.settle(t.Context(), step)
		where := fmt.Sprintf("%s:%d (%.1fs): %s# %s", file, step.Line, time.Since(began).Seconds(), step.Host, step.Text)
		if err != nil {
			t.Fatalf("%s\n%v; it printed:\n%s", where, err, out)
		}
		t.Logf("%s\n%s", where, out)
	}
}

// newShell makes an empty working directory, and the sample as the package installs it.
func newShell(l *lab.Lab) (*shell, error) {
	dir, err := os.MkdirTemp(l.Dir, "page")
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"work", "doc", "mnt/usb", "var/backups"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o755); err != nil {
			return nil, err
		}
	}
	sample, err := labtest.Sample(l)
	if err != nil {
		return nil, err
	}
	install := exec.Command("sh", "-ec", `cp "$0" hello.yaml; gzip -1 <"$1" >hello.tar.gz`, sample, l.Bin+"/hello.tar")
	install.Dir = filepath.Join(dir, "doc")
	if out, err := install.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("install the sample: %w: %s", err, out)
	}
	return &shell{lab: l, dir: dir, variables: map[string][]string{}}, nil
}

// mapped is a text with the lab's paths for those of a user's machine: a host has the files of the machine that
// runs the tests, which no page may change.
func (sh *shell) mapped(host, text string) string {
	own := sh.lab.HostDir(host)
	return strings.NewReplacer(
		"/usr/share/doc/rookery", sh.dir+"/doc",
		"/mnt/", sh.dir+"/mnt/",
		"/var/backups", sh.dir+"/var/backups",
		"/var/lib/rookery", own+"/rookery",
		"/etc/rookery/config.yaml", own+"/rookery.yaml",
		"/etc/rookery", own,
	).Replace(text)
}

func (sh *shell) write(step Step) error {
	file := filepath.Join(sh.dir, "work", step.File)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(step.Text), 0o644)
}

// settle runs a command, and if the step says so repeats it until it does what the step asks for.
func (sh *shell) settle(ctx context.Context, step Step) (string, error) {
	for deadline := time.Now().Add(labtest.Patience); ; time.Sleep(time.Second) {
		out, err := sh.run(ctx, step)
		if err = sh.judge(step, out, err); err == nil || !step.Repeat || time.Now().After(deadline) {
			return out, err
		}
	}
}

func (sh *shell) judge(step Step, out string, err error) error {
	var exit *exec.ExitError
	switch failed := errors.As(err, &exit) && exit.Exited(); {
	case step.Fails && err == nil:
		return errors.New("it succeeded, and the page says that it fails")
	case err != nil && !(step.Fails && failed):
		return err
	}
	for _, want := range step.Expect {
		if !strings.Contains(out, sh.mapped(step.Host, want)) {
			return fmt.Errorf("want %q", want)
		}
	}
	return nil
}

// script runs the command $2 in the directory $1, and writes the variables before and after it to $0.before and $0.after.
const script = `cd "$1"; env -0 >"$0.before"; trap 'env -0 >"$0.after"' EXIT; set -a -e -o pipefail; eval "$2"`

// run runs a command once, and returns what it printed on both streams.
func (sh *shell) run(ctx context.Context, step Step) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*labtest.Patience)
	defer cancel()
	if step.Host == LabHost {
		return sh.output(exec.CommandContext(ctx, sh.lab.Bin+"/lab",
			append([]string{"--dir", sh.lab.Dir}, strings.Fields(step.Text)...)...))
	}
	env := filepath.Join(sh.dir, "env")
	cmd, err := sh.lab.Command(ctx, step.Host, "bash", "-c", script, env, sh.dir+"/work", sh.mapped(step.Host, step.Text))
	if err != nil {
		return "", err
	}
	ofLab := cmd.Env
	cmd.Env = slices.Concat(ofLab, sh.variables[""], sh.variables[step.Host])
	out, err := sh.output(cmd)
	if err != nil {
		return out, err
	}
	return out, sh.remember(step.Host, env, ofLab)
}

// output collects in a file, since a pipe would stay open for as long as a process in the background lives.
func (sh *shell) output(cmd *exec.Cmd) (string, error) {
	file, err := os.CreateTemp(sh.dir, "output")
	if err != nil {
		return "", err
	}
	defer file.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = file, file, &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	ran := cmd.Run()
	out, err := os.ReadFile(file.Name())
	return string(out), errors.Join(ran, err)
}

// remember keeps the variables that the last command has set, for those that follow.
func (sh *shell) remember(host, env string, ofLab []string) error {
	before, err := os.ReadFile(env + ".before")
	if err != nil {
		return err
	}
	after, err := os.ReadFile(env + ".after")
	if err != nil {
		return err
	}
	had := strings.Split(string(before), "\x00")
	for variable := range strings.SplitSeq(string(after), "\x00") {
		name, _, _ := strings.Cut(variable, "=")
		switch {
		case slices.Contains(had, variable):
		case slices.ContainsFunc(ofLab, func(v string) bool { return strings.HasPrefix(v, name+"=") }):
			sh.variables[host] = append(sh.variables[host], variable)
		default:
			sh.variables[""] = append(sh.variables[""], variable)
		}
	}
	return nil
}
