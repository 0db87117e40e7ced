package podman

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"strconv"
	"strings"
	"time"

	spec "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

// execDir is where the files are by which this process and an OCI runtime talk, for as long as
// that takes: in memory, and short, for the name of a socket has 107 bytes.
const execDir = "/run"

// startTime bounds how long an OCI runtime may take to start a command.
const startTime = 2 * time.Minute

// start has the OCI runtime start a further process in a container, and returns it once it runs:
// that it cannot be started is an error, in the OCI runtime's words.
func (o ociRuntime) start(ctx context.Context, id string, process *spec.Process, opts runtime.ExecOptions) (_ *command, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	dir, err := os.MkdirTemp(execDir, "rookery-exec-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir) // in memory, and gone with it
	text, err := json.Marshal(process)
	if err != nil {
		return nil, err
	}
	files := struct{ process, pid, log, console string }{dir + "/process", dir + "/pid", dir + "/log", dir + "/console"}
	if err := os.WriteFile(files.process, text, 0o600); err != nil {
		return nil, err
	}
	args := append(append([]string(nil), o.flags...), "--log", files.log, "--log-format", "json",
		"exec", "--detach", "--process", files.process, "--pid-file", files.pid)
	c := &command{}
	defer func() {
		switch {
		case err != nil && c.process != nil:
			c.end()
		case err != nil:
			c.close()
		}
	}()
	run := exec.CommandContext(ctx, o.path)
	run.Env = []string{"PATH=" + os.Getenv("PATH")} // an XDG_RUNTIME_DIR would lead it elsewhere
	if opts.Program != nil {
		program, err := opts.Program()
		if err != nil {
			return nil, err
		}
		defer program.Close()
		run.ExtraFiles, args = []*os.File{program}, append(args, "--preserve-fds", "1")
	}
	var terminal *net.UnixListener
	if process.Terminal {
		if terminal, err = net.ListenUnix("unix", &net.UnixAddr{Name: files.console, Net: "unix"}); err != nil {
			return nil, err
		}
		defer terminal.Close()
		args = append(args, "--console-socket", files.console)
	} else {
		theirs, err := c.connect(run, opts.Streams)
		defer func() {
			for _, f := range theirs {
				f.Close()
			}
		}()
		if err != nil {
			return nil, err
		}
	}
	run.Args = append(append(run.Args, args...), id)
	failed := runPunctually(run)
	pid, err := readPID(files.pid)
	if err != nil { // there is no process
		return nil, errors.Join(ctx.Err(), refusal(files.log, failed))
	}
	if c.process, err = os.FindProcess(pid); err != nil {
		return nil, fmt.Errorf("find the command: %w", err)
	}
	if failed != nil { // its time was over
		return nil, errors.Join(ctx.Err(), failed)
	}
	if score := process.OOMScoreAdj; score != nil { // crun leaves it what this process has
		if err := os.WriteFile(filepath.Join("/proc", strconv.Itoa(pid), "oom_score_adj"), []byte(strconv.Itoa(*score)), 0); err != nil && !gone(err) {
			return nil, fmt.Errorf("set its oom_score_adj: %w", err)
		}
	}
	if terminal != nil {
		if c.stdout, err = receiveFile(terminal); err != nil {
			return nil, fmt.Errorf("receive its terminal: %w", err)
		}
		if opts.Stdin != nil {
			c.stdin = c.stdout
		}
	}
	return c, nil
}

// runPunctually runs a program with the kernel's usual timer slack. It would inherit that of this thread, and hand it on to the command.
func runPunctually(run *exec.Cmd) error {
	const usual = 50 * time.Microsecond
	goruntime.LockOSThread()
	defer goruntime.UnlockOSThread()
	own, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err == nil && unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(usual), 0, 0, 0) == nil { // else nobody could change it
		defer unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(own), 0, 0, 0)
	}
	return run.Run()
}

// connect gives run a pipe for each stream that the caller connects, and returns the ends that
// are to be closed once it runs. The command inherits them.
func (c *command) connect(run *exec.Cmd, streams runtime.Streams) (theirs []*os.File, err error) {
	pipe := func() (r, w *os.File) {
		if err == nil {
			r, w, err = os.Pipe()
		}
		return r, w
	}
	if streams.Stdin != nil {
		var r *os.File
		if r, c.stdin = pipe(); r != nil {
			run.Stdin, theirs = r, append(theirs, r)
		}
	}
	if streams.Stdout != nil {
		var w *os.File
		if c.stdout, w = pipe(); w != nil {
			run.Stdout, theirs = w, append(theirs, w)
		}
	}
	if streams.Stderr != nil {
		var w *os.File
		if c.stderr, w = pipe(); w != nil {
			run.Stderr, theirs = w, append(theirs, w)
		}
	}
	return theirs, err
}

func readPID(path string) (int, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(bytes.TrimSpace(text)))
}

// refusal is why an OCI runtime started nothing: the last error in its log or, without one, how
// it ended itself.
func refusal(log string, failed error) error {
	text, err := os.ReadFile(log)
	if err != nil {
		return errors.Join(failed, err)
	}
	said := lastError(text)
	if said == "" {
		return fmt.Errorf("the OCI runtime started no command: %w", failed)
	}
	return errors.New(strings.TrimPrefix(said, "exec failed: "))
}

// lastError is the message of the last error in a log of JSON objects, each of which begins a line: crun 1.28 spreads
// one over several. What is no such object is passed over.
func lastError(log []byte) (said string) {
	for len(log) > 0 {
		var entry struct{ Level, Msg string }
		if dec := json.NewDecoder(bytes.NewReader(log)); dec.Decode(&entry) == nil {
			if entry.Level == "error" {
				said = entry.Msg
			}
			log = log[dec.InputOffset():]
			continue
		}
		_, log, _ = bytes.Cut(log, []byte("\n"))
	}
	return said
}

// receiveFile takes the file that somebody has sent to the listener.
func receiveFile(l *net.UnixListener) (*os.File, error) {
	if err := l.SetDeadline(time.Now().Add(time.Second)); err != nil { // it was sent before
		return nil, err
	}
	conn, err := l.AcceptUnix()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	name, rights := make([]byte, 4096), make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := conn.ReadMsgUnix(name, rights)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(rights[:n])
	if err != nil || len(messages) != 1 {
		return nil, errors.Join(errors.New("no file was sent"), err)
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(fds) != 1 {
		return nil, errors.Join(errors.New("no file was sent"), err)
	}
	unix.CloseOnExec(fds[0]) // ReadMsgUnix has asked for that already where the kernel can
	if err := unix.SetNonblock(fds[0], true); err != nil {
		return nil, errors.Join(err, unix.Close(fds[0]))
	}
	return os.NewFile(uintptr(fds[0]), "terminal"), nil // not blocking: it can have deadlines
}
