package main

import (
	"io"
	"sync"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// meter shows the progress of one piece of work after the other, and makes way for the lines that a verb prints
// meanwhile. Its methods may be called concurrently.
type meter struct {
	errOut io.Writer

	mu    sync.Mutex
	label string        // "": there is no work
	left  int64         // bytes; 0 or less: not known
	bar   *cli.Progress // nil until bytes move
}

// begin ends the work before, and begins to count other work. A size of 0 is not known.
func (m *meter) begin(label string, size int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bar.Done()
	m.label, m.left, m.bar = label, size, nil
}

func (m *meter) end() { m.begin("", 0) }

func (m *meter) add(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.bar == nil && m.label != "" && bytes > 0 {
		m.bar = cli.NewProgress(m.errOut, m.label, m.left)
	}
	m.bar.Add(bytes)
	m.left -= bytes
}

// watch counts what is read from r, until it is closed.
func (m *meter) watch(label string, size int64, r io.ReadCloser) io.ReadCloser {
	m.begin(label, size)
	return meteredReader{r, m}
}

// around returns out for lines that are printed during the work. After each, the meter goes on with what is left.
func (m *meter) around(out io.Writer) io.Writer { return meteredLines{out, m} }

type meteredReader struct {
	io.ReadCloser
	meter *meter
}

func (r meteredReader) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b)
	r.meter.add(int64(n))
	return n, err
}

func (r meteredReader) Close() error {
	r.meter.end()
	return r.ReadCloser.Close()
}

type meteredLines struct {
	out   io.Writer
	meter *meter
}

func (w meteredLines) Write(b []byte) (int, error) {
	w.meter.mu.Lock()
	defer w.meter.mu.Unlock()
	w.meter.bar.Done()
	w.meter.bar = nil
	return w.out.Write(b)
}
