package runtimetest

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

func testAttach(t *testing.T, f *fixture) {
	s := f.sandbox("pod")
	spec := f.spec("a", "cat")
	spec.Stdin, spec.StdinOnce = true, true
	id := f.start(s, spec)
	stdin, in := io.Pipe()
	var stdout, stderr buffer
	done := make(chan error, 1)
	go func() {
		done <- f.rt.Attach(f.ctx, id, runtime.Streams{Stdin: stdin, Stdout: &stdout, Stderr: &stderr})
	}()
	_, err := io.WriteString(in, "hello\n")
	f.must("write", err)
	f.poll("output arrives", func() bool { return stdout.String() == "hello\n" })
	long := strings.Repeat("0123456789", 20_000)
	_, err = io.WriteString(in, long)
	f.must("write", err)
	f.poll("many packets arrive whole", func() bool { return stdout.String() == "hello\n"+long })
	in.Close()
	select {
	case err := <-done:
		f.must("attach", err)
	case <-time.After(waitTime):
		t.Fatal("attach does not end with the container")
	}
	if c := f.until(s, id, runtime.Exited); c.ExitCode != 0 {
		t.Errorf("container is %+v", c)
	}
}

// testAttachAtTheEnd: an attach that comes as a container ends leaves its exit code.
func testAttachAtTheEnd(t *testing.T, f *fixture) {
	s := f.sandbox("pod")
	spec := f.spec("a", "cat")
	spec.Stdin, spec.StdinOnce = true, true
	id := f.start(s, spec)
	ctx, leave := context.WithCancel(f.ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer leave()
	for range 40 { // the first one ends the input
		clients.Go(func() { _ = f.rt.Attach(ctx, id, runtime.Streams{Stdin: strings.NewReader("")}) }) // it may be too late
		time.Sleep(2 * time.Millisecond)
	}
	f.until(s, id, runtime.Exited)
	late := time.AfterFunc(waitTime, leave)
	if clients.Wait(); !late.Stop() {
		t.Error("an attach has outlasted the container")
	}
	if c := f.until(s, id, runtime.Exited); c.ExitCode != 0 {
		t.Errorf("container is %+v", c)
	}
}

// attached is a client of a container that runs cat.
type attached struct {
	f     *fixture
	in    *io.PipeWriter
	out   *buffer
	leave context.CancelFunc
	done  chan error
}

func (f *fixture) attach(id string) *attached {
	ctx, leave := context.WithCancel(f.ctx)
	f.t.Cleanup(leave)
	stdin, in := io.Pipe()
	a := &attached{f, in, &buffer{}, leave, make(chan error, 1)}
	go func() { a.done <- f.rt.Attach(ctx, id, runtime.Streams{Stdin: stdin, Stdout: a.out}) }()
	return a
}

// says writes a line and waits until it comes back.
func (a *attached) says(line string) {
	a.f.t.Helper()
	_, err := fmt.Fprintln(a.in, line)
	a.f.must("write", err)
	a.f.poll(line+" comes back", func() bool { return strings.Contains(a.out.String(), line+"\n") })
}

func (a *attached) ended() {
	a.f.t.Helper()
	select {
	case err := <-a.done:
		a.f.must("attach", err)
	case <-time.After(waitTime):
		a.f.t.Fatal("attach does not end")
	}
}

// testAttachAgain: without StdinOnce the input outlives who writes to it.
func testAttachAgain(t *testing.T, f *fixture) {
	s := f.sandbox("pod")
	spec := f.spec("a", "cat")
	spec.Stdin = true
	id := f.start(s, spec)
	first := f.attach(id)
	first.says("first")
	first.in.Close()
	first.ended()
	second := f.attach(id)
	second.says("second")
	second.leave()
	second.ended()
	third := f.attach(id)
	third.says("third")
	if out := third.out.String(); out != "third\n" {
		t.Errorf("the third one sees %q", out)
	}
}

// testAttachOnce: with StdinOnce the input ends with who writes to it, also if that one just
// leaves, and not with who only reads.
func testAttachOnce(t *testing.T, f *fixture) {
	s := f.sandbox("pod")
	spec := f.spec("a", "cat")
	spec.Stdin, spec.StdinOnce = true, true
	id := f.start(s, spec)
	writer := f.attach(id)
	writer.says("first")
	var seen buffer
	ctx, leave := context.WithCancel(f.ctx)
	defer leave()
	reads := make(chan error, 1)
	go func() { reads <- f.rt.Attach(ctx, id, runtime.Streams{Stdout: &seen}) }()
	f.poll("who only reads sees it", func() bool { // it may come late
		_, err := io.WriteString(writer.in, "both\n")
		f.must("write", err)
		return seen.String() != ""
	})
	leave()
	select {
	case err := <-reads:
		f.must("attach", err)
	case <-time.After(waitTime):
		t.Fatal("attach does not end")
	}
	writer.says("last")
	writer.leave()
	writer.ended()
	if c := f.until(s, id, runtime.Exited); c.ExitCode != 0 {
		t.Errorf("container is %+v", c)
	}
}
