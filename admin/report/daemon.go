package report

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/redact"
	"github.com/rundigitalplatform/rookery/node/tail"
)

// Daemon describes this process for a report: its settings without credentials, its versions and the end of its log.
type Daemon struct {
	Version  string
	Settings map[string]string // those that were set, by the name of their flag
	Environ  []string
	Stderr   string // where its log goes: /proc/self/fd/2
	Cgroups  string // /proc/self/cgroup, which names its systemd unit
}

// How much of the log is told.
const daemonLogBytes, daemonLogLines = 2 << 20, "10000"

// Diagnose reads the log anew at each call.
func (d Daemon) Diagnose(ctx context.Context) adminapi.Diagnosis {
	out := adminapi.Diagnosis{Clock: time.Now(), Settings: map[string]string{}, Versions: map[string]string{
		"rookery": d.Version, "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH,
	}}
	if machine := new(unix.Utsname); unix.Uname(machine) == nil {
		out.Versions["kernel"] = unix.ByteSliceToString(machine.Release[:])
	}
	r, unread := d.secrets()
	for _, name := range slices.Sorted(maps.Keys(d.Settings)) {
		out.Settings[name] = r.Setting(name, d.Settings[name])
	}
	log := &tail.Buffer{Max: daemonLogBytes}
	var err error
	if out.LogSource, err = d.readLog(ctx, log); err != nil || unread != nil {
		out.LogError = r.Text(errors.Join(err, unread).Error())
	} else {
		out.Log = r.Text(log.String())
	}
	return out
}

// secrets knows the credentials in the environment and in the files that settings name.
func (d Daemon) secrets() (r *redact.Redactor, unread error) {
	r = redact.New()
	for _, pair := range d.Environ {
		if name, value, _ := strings.Cut(pair, "="); name != "PWD" && name != "OLDPWD" {
			r.Setting(name, value)
		}
	}
	for name, file := range d.Settings {
		if of, ok := strings.CutSuffix(name, "-file"); ok && file != "" && r.Setting(of, "") == redact.Hidden {
			data, err := os.ReadFile(file)
			if err != nil {
				unread = fmt.Errorf("it is withheld, because the credential of %s could not be looked for in it: %w", name, err)
			}
			r.Learn(string(data))
		}
	}
	return r, unread
}

// readLog finds the log where standard error leads: in a file, or in the journal.
func (d Daemon) readLog(ctx context.Context, to io.Writer) (source string, err error) {
	if info, err := os.Stat(d.Stderr); err == nil && info.Mode().IsRegular() {
		if source, err = os.Readlink(d.Stderr); err != nil {
			source = d.Stderr
		}
		f, err := os.Open(d.Stderr)
		if err != nil {
			return source, err
		}
		defer f.Close()
		_, err = io.Copy(to, io.NewSectionReader(f, max(info.Size()-daemonLogBytes-1, 0), daemonLogBytes+1))
		return source, err
	}
	if !slices.ContainsFunc(d.Environ, func(v string) bool { return strings.HasPrefix(v, "JOURNAL_STREAM=") }) {
		return "", errors.New("the daemon prints to a terminal or a pipe, which cannot be read back; under systemd or with --detach it can")
	}
	unit := d.unit()
	cmd := exec.CommandContext(ctx, "journalctl", "--unit", unit, "--lines", daemonLogLines, "--output", "short-iso-precise", "--no-pager", "--quiet", "--all")
	complaint := &tail.Buffer{Max: 1 << 10}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = to, complaint, time.Second
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("run journalctl: %w: %s", err, strings.TrimSpace(complaint.String()))
	}
	return "the journal of " + unit, nil
}

// unit is the service that this process runs in; the usual one if that cannot be told.
func (d Daemon) unit() string {
	groups, _ := os.ReadFile(d.Cgroups)
	for line := range strings.Lines(string(groups)) {
		if name := path.Base(strings.TrimSpace(line)); strings.HasSuffix(name, ".service") {
			return name
		}
	}
	return "rookery.service"
}
