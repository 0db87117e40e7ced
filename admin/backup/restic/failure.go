package restic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// These are the failures that a caller does something about.
var (
	errNoRepository = errors.New("no repository")
	errLocked       = errors.New("locked")
	errIncomplete   = errors.New("incomplete") // there is a snapshot, which lacks files
	errFull         = errors.New("full")
)

// ErrDamaged is that a check has found errors in a repository.
var ErrDamaged = errors.New("the repository is damaged")

// exitIncomplete is restic's exit status for errIncomplete.
const exitIncomplete = 3

// failure is a run of restic that has failed, in words for a person.
type failure struct {
	text string
	kind error // may be nil
}

func (f *failure) Error() string { return f.text }
func (f *failure) Unwrap() error { return f.kind }

// lastLines are the end of what restic has written to standard error, without repetitions and stack traces.
type lastLines []string

const keptLines = 6

func (l *lastLines) add(raw []byte) {
	line := inWords(raw)
	if strings.HasPrefix(line, "github.com/") || strings.HasPrefix(line, "runtime.") || strings.HasPrefix(line, "main.") ||
		strings.Contains(line, ".go:") || strings.Contains(line, ".s:") {
		return
	}
	// Names of files are in it, which pods choose.
	line = printable.Short(redact(line), 400)
	if !slices.Contains(*l, line) {
		*l = append((*l)[max(0, len(*l)+1-keptLines):], line)
	}
}

// inWords is the text of a line that may be a message of --json.
func inWords(line []byte) string {
	var m struct {
		Message string // of a fatal error, since 0.18
		Item    string
		Error   struct {
			Message string
			Err     syscall.Errno // instead, before 0.17
		}
	}
	switch err := json.Unmarshal(line, &m); {
	case err != nil || m.Item == "":
		return cmp.Or(m.Message, string(line))
	case m.Error.Err != 0:
		return m.Item + ": " + m.Error.Err.Error()
	}
	return m.Item + ": " + cmp.Or(m.Error.Message, "it cannot be read")
}

// explain says why restic has failed, and what to do. Before 0.17 all failures have the same exit status, so only
// their text tells them apart.
func (r Repository) explain(ctx context.Context, verb string, err error, said lastLines) error {
	var exit *exec.ExitError
	text := strings.Join(said, "; ")
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(strings.ToLower(text), w) })
	}
	f, cure := &failure{}, ""
	switch {
	case ctx.Err() != nil:
		f.kind, text = ctx.Err(), strings.TrimSuffix(context.Cause(ctx).Error()+"; "+text, "; ")
	case !errors.As(err, &exit):
		f.kind, text = err, err.Error()
	case exit.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL:
		text, cure = "it was killed", "if memory ran out (`journalctl -k` says so), add swap or use a smaller repository"
	case exit.ExitCode() == exitIncomplete:
		f.kind = errIncomplete
	case has("wrong password"):
		text, cure = "the password is wrong", "name a file with the right one, by --restic-password-file, or as "+
			"backup-restic-password-file on every peer"
	case has("already locked"):
		f.kind, cure = errLocked, "if that program has ended, `restic unlock --remove-all` removes its lock"
	case has("no space left", "quota exceeded", "insufficient storage", "storage full"):
		f.kind, cure = errFull, "free disk space there, or lower backup-keep"
		if verb == "restore" {
			cure = "raise the claim's size, or restore it on another --peer"
		}
	case has("host key verification failed", "permission denied (publickey"):
		cure = "root on each peer must be able to log in with `ssh` without a prompt"
	case has("is there a repository at"):
		f.kind = errNoRepository
	case has("repository contains errors"):
		f.kind = ErrDamaged
	case has("unknown flag"):
		cure = "install restic 0.14 or newer"
	}
	f.text = fmt.Sprintf("restic %s in %s: %s", verb, redact(r.Address), cmp.Or(text, err.Error()))
	if cure != "" {
		f.text += "; " + cure
	}
	return f
}
