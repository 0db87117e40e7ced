package podman

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	spec "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Exec implements runtime.Runtime by the container's OCI runtime, as Kubernetes' other
// engines do. Podman's own exec keeps two processes for five minutes after each command, then
// starts itself to clean up, under the lock of the container; and it refuses while a container
// stops.
func (r *Runtime) Exec(ctx context.Context, containerID string, opts runtime.ExecOptions) (int, error) {
	if len(opts.Command) == 0 {
		return 0, errors.New("exec: the command is empty")
	}
	code, err := r.exec(ctx, containerID, opts)
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	if err != nil {
		return 0, fmt.Errorf("exec in container %s: %w", containerID, err)
	}
	return code, nil
}

func (r *Runtime) exec(ctx context.Context, id string, opts runtime.ExecOptions) (int, error) {
	oci, err := r.ociRuntimeOf(ctx, id)
	if err != nil {
		return 0, err
	}
	first, err := r.firstProcess(ctx, id)
	if err != nil {
		return 0, err
	}
	if opts.User != nil {
		if first, err = r.asUser(ctx, id, first, *opts.User); err != nil {
			return 0, err
		}
	}
	if err := r.adopt(); err != nil {
		return 0, fmt.Errorf("become the parent of commands: %w", err)
	}
	defer r.orphans.watch()
	// The OCI runtime is not ended in the middle: the command may be there already, and would be
	// nobody's.
	type result struct {
		*command
		error
	}
	started := make(chan result, 1)
	go func() {
		c, err := oci.start(context.WithoutCancel(ctx), id, processOf(first, opts), opts)
		started <- result{c, err}
	}()
	select {
	case r := <-started:
		if r.error != nil {
			return 0, r.error
		}
		if opts.Timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, opts.Timeout)
			defer cancel()
		}
		code, err := r.wait(ctx, opts.Streams)
		return code, cmp.Or(ctx.Err(), err)
	case <-ctx.Done():
		go func() {
			if r := <-started; r.error == nil {
				r.end()
			}
		}()
		return 0, ctx.Err()
	}
}

// processOf is a further process of a container: its first one's user, rights and environment
// with another command.
func processOf(first *spec.Process, opts runtime.ExecOptions) *spec.Process {
	p, opts := *first, opts.Resolved(first.Env)
	p.Args, p.Terminal, p.ConsoleSize = opts.Command, opts.TTY, nil
	if opts.Program != nil { // see [ociRuntime.start]
		p.Args = append([]string{"/proc/self/fd/3"}, p.Args[1:]...)
	}
	p.Cwd, p.Env = cmp.Or(opts.WorkDir, p.Cwd), withEnv(p.Env, opts.Env)
	if opts.TTY && !slices.ContainsFunc(p.Env, func(v string) bool { return strings.HasPrefix(v, "TERM=") }) {
		p.Env = append(slices.Clone(p.Env), "TERM=xterm")
	}
	return &p
}

// command is a process in a container, a child of this one, with our ends of its streams. Those
// that the caller does not connect are nil; with a terminal stdin and stdout are that.
type command struct {
	process               *os.Process
	stdin, stdout, stderr *os.File
}

// leftOpen is how long output is waited for once a command has ended that left something
// running, which holds its output open.
const leftOpen = 100 * time.Millisecond

// wait moves bytes until the command has ended, and returns its exit code, 128 and the signal if
// one ended it. It is killed when ctx ends. The goroutine that reads Stdin ends with its next
// read: nothing can interrupt a plain io.Reader.
func (c *command) wait(ctx context.Context, streams runtime.Streams) (int, error) {
	defer context.AfterFunc(ctx, func() { _ = c.process.Kill() })() // an error: it has ended
	if streams.TTY {
		running, ended := context.WithCancel(ctx)
		defer ended()
		go forwardSizes(running, streams.Resize, func(size runtime.Size) error { return resize(c.stdout, size) })
	}
	if c.stdin != nil {
		go func() {
			// An error is the caller's own reader's, or the command no longer reads.
			_, _ = io.Copy(c.stdin, streams.Stdin)
			if !streams.TTY {
				c.stdin.Close() // so that it sees the end
			}
		}()
	}
	var copies sync.WaitGroup
	var stdout, stderr error
	copies.Go(func() { stdout = copyOutput(streams.Stdout, c.stdout) })
	copies.Go(func() { stderr = copyOutput(streams.Stderr, c.stderr) })
	state, err := c.process.Wait()
	for _, f := range c.outputs() {
		_ = f.SetReadDeadline(time.Now().Add(leftOpen)) // an error: nobody reads it any more
	}
	copies.Wait()
	c.close()
	if err != nil {
		return 0, fmt.Errorf("wait for the command: %w", err)
	}
	if err := errors.Join(stdout, stderr); err != nil {
		return 0, fmt.Errorf("pass on its output: %w", err)
	}
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal()), nil
	}
	return state.ExitCode(), nil
}

// end kills the command and waits for it: a dead process that nobody has asked for keeps its
// container from ending.
func (c *command) end() {
	_ = c.process.Kill()    // an error: it has ended
	_, _ = c.process.Wait() // how it ended is of no interest
	c.close()
}

func (c *command) outputs() []*os.File {
	return slices.DeleteFunc([]*os.File{c.stdout, c.stderr}, func(f *os.File) bool { return f == nil })
}

func (c *command) close() {
	for _, f := range append(c.outputs(), c.stdin) {
		if f != nil {
			f.Close() // nothing is buffered
		}
	}
}

// copyOutput passes on what a command prints, nil: it is not connected. It returns when nobody
// can write to from any more or, after its deadline, when what is there by then has been read. On
// an error it closes it, so that the command learns that nobody reads.
func copyOutput(to io.Writer, from *os.File) error {
	if from == nil {
		return nil
	}
	_, err := io.Copy(to, from)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		var rest int
		if rest, err = unread(from); err == nil {
			_, err = io.CopyN(to, from, int64(rest))
		}
	}
	if err == nil || errors.Is(err, unix.EIO) { // how a terminal ends
		return nil
	}
	from.Close()
	return err
}

// unread is how many bytes can be read at once from a pipe or terminal, which has no deadline
// from then on.
func unread(f *os.File) (n int, err error) {
	if err := f.SetReadDeadline(time.Time{}); err != nil {
		return 0, err
	}
	raw, err := f.SyscallConn()
	if err != nil {
		return 0, err
	}
	failed := raw.Control(func(fd uintptr) { n, err = unix.IoctlGetInt(int(fd), unix.TIOCINQ) })
	return n, cmp.Or(failed, err)
}

// forwardSizes has each size set that the caller sends, until ctx ends. One that cannot be is
// passed over: the container or command has ended, or the next size is near.
func forwardSizes(ctx context.Context, sizes <-chan runtime.Size, set func(runtime.Size) error) {
	for {
		select {
		case <-ctx.Done():
			return
		case size, ok := <-sizes:
			if !ok {
				return
			}
			_ = set(size)
		}
	}
}

// resize sets a terminal's size.
func resize(terminal *os.File, size runtime.Size) error {
	raw, err := terminal.SyscallConn()
	if err != nil {
		return err
	}
	failed := raw.Control(func(fd uintptr) {
		err = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: size.Height, Col: size.Width})
	})
	return cmp.Or(failed, err)
}
