package supervise

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

const (
	// maxLine and maxLines bound what one run can write to the daemon's log.
	maxLine, maxLines = 16 << 10, 500
	// maxStray is how many lines are kept of what is no log record. That is the beginning of a stack trace.
	maxStray = 40
)

// relay is the standard error of a run. It passes log records on to the daemon's log, and keeps why the run has failed.
type relay struct {
	log     *slog.Logger
	line    []byte
	lines   int
	failure string
	stray   []string
}

// Write implements io.Writer.
func (r *relay) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		r.line = append(r.line, part[:min(len(part), maxLine-len(r.line))]...)
		if bytes.HasSuffix(part, []byte("\n")) {
			r.take(bytes.TrimSpace(r.line))
			r.line = r.line[:0]
		}
	}
	return len(p), nil
}

func (r *relay) take(line []byte) {
	var record map[string]any
	var level slog.Level
	if json.Unmarshal(line, &record) != nil || level.UnmarshalText(fmt.Append(nil, record[slog.LevelKey])) != nil {
		if len(line) > 0 && len(r.stray) < maxStray {
			r.stray = append(r.stray, string(line[:min(len(line), 500)]))
		}
		return
	}
	message := fmt.Sprint(record[slog.MessageKey])
	if message == delivery.JobFailed {
		r.failure = fmt.Sprint(record["err"])
		return
	}
	if r.lines++; r.lines == maxLines {
		r.log.Warn("a run logs too much; the rest is left out")
	}
	if r.lines >= maxLines {
		return
	}
	var attributes []any
	for _, key := range slices.Sorted(maps.Keys(record)) {
		if !slices.Contains([]string{slog.TimeKey, slog.LevelKey, slog.MessageKey, "source"}, key) {
			attributes = append(attributes, key, record[key])
		}
	}
	r.log.Log(context.Background(), level, message, attributes...)
}

// explain says why the program has ended with exit. Of a crash, the first line says it, and the rest is for the log.
func (r *relay) explain(peer string, exit error) error {
	crash := slices.IndexFunc(r.stray, func(line string) bool {
		return strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ")
	})
	switch {
	case r.failure != "":
		return errors.New(r.failure)
	case crash >= 0 && strings.HasPrefix(r.stray[crash], "fatal error: ") && strings.Contains(r.stray[crash], "memory"):
		return fmt.Errorf("the program on %s needs more memory than a run may have: look for a template that loops, "+
			"or for very large files in the source", peer)
	case crash >= 0:
		return &crashError{fmt.Sprintf("the program on %s has crashed: %s", peer, r.stray[crash]), r.stray[crash:]}
	case len(r.stray) > 0:
		return fmt.Errorf("the program on %s has ended with %w: %s", peer, exit, r.stray[len(r.stray)-1])
	}
	return fmt.Errorf("the program on %s has ended with %w; the kernel kills it first when memory is short", peer, exit)
}

// crashError has its stack trace only in the log.
type crashError struct {
	summary string
	trace   []string
}

func (e *crashError) Error() string { return e.summary }

// LogValue implements slog.LogValuer.
func (e *crashError) LogValue() slog.Value { return slog.StringValue(strings.Join(e.trace, "\n")) }
