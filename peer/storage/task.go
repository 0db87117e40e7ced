package storage

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// maxLines is how many of its newest lines a task keeps.
const maxLines = 200

// taskState is the JSON of a task.
type taskState struct {
	ID    string `json:"id"`
	Title string `json:"title"`
	User  string `json:"user"`
	// Claims are those that it works on, as NAMESPACE/NAME, as far as that is known when it starts.
	Claims  []string   `json:"claims,omitempty"`
	Started time.Time  `json:"started"`
	Ended   *time.Time `json:"ended,omitempty"`
	Error   string     `json:"error,omitempty"`
	// Lines are what the command would have printed.
	Lines []string `json:"lines"`
	// Notes are what a person has to know even if all went well.
	Notes   []string `json:"notes,omitempty"`
	Reading *reading `json:"reading,omitempty"`
}

// reading is how far a task is through a file or a volume.
type reading struct {
	Label string `json:"label"`
	Bytes int64  `json:"bytes"`
	Total int64  `json:"total,omitempty"` // 0: it is not known
}

// task is work that goes on after its request. It is the output and the progress meter of that work.
type task struct {
	cancel context.CancelFunc
	locks  []string

	mu    sync.Mutex
	state taskState
}

func (t *task) snapshot() taskState {
	t.mu.Lock()
	defer t.mu.Unlock()
	state := t.state
	if state.Lines = slices.Clone(state.Lines); state.Reading != nil {
		state.Reading = new(*state.Reading)
	}
	return state
}

func (t *task) change(f func(*taskState)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f(&t.state)
}

// Write takes whole lines.
func (t *task) Write(text []byte) (int, error) {
	t.change(func(s *taskState) {
		s.Lines = append(s.Lines, lines(string(text))...)
		s.Lines = s.Lines[max(0, len(s.Lines)-maxLines):]
	})
	return len(text), nil
}

func (t *task) note(texts ...string) {
	t.change(func(s *taskState) { s.Notes = slices.Concat(s.Notes, texts) }) // a new slice: snapshots share the old one
}

func (t *task) end(err error) {
	t.change(func(s *taskState) {
		if s.Ended, s.Reading = new(time.Now()), nil; err != nil {
			s.Error = err.Error()
		}
	})
}

// watch shows how much of a file has been read.
func (t *task) watch(label string, size int64, file io.ReadCloser) io.ReadCloser {
	now := &reading{Label: label, Total: size}
	t.change(func(s *taskState) { s.Reading = now })
	return watched{file, t, now}
}

type watched struct {
	io.ReadCloser
	task *task
	now  *reading // guarded by the task
}

func (w watched) Read(p []byte) (int, error) {
	n, err := w.ReadCloser.Read(p)
	w.task.change(func(*taskState) { w.now.Bytes += int64(n) })
	return n, err
}

// lines are those of a text that are not empty.
func lines(text string) []string {
	return append([]string{}, strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })...)
}
