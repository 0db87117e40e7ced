package machines

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// Shell is a machine that commands can be run on, through the ssh of this one: with its configuration, keys, agent and
// known hosts. Questions of ssh reach the terminal.
type Shell struct {
	Meter Meter // shows the files that Do sends; may be nil
	// Show is called with each line that a step with [Step.Shown] prints, before Do returns. It may be nil.
	Show func(line string)

	target string // [USER@]HOST
	flags  []string
	dir    string // of the connection that all commands share
	sudo   bool
	here   bool // it is this machine, without ssh
}

// Here is this machine. Whoever uses it is root.
func Here() *Shell { return &Shell{here: true} }

// Dial connects to [USER@]HOST[:PORT]. The user must be root or one that sudo asks for no password. identity is the file
// of the key to use; "": ssh knows. Close ends the connection.
func Dial(ctx context.Context, target, identity string) (*Shell, error) {
	if _, err := exec.LookPath("ssh"); err != nil {
		return nil, errors.New("there is no ssh here: install openssh-client")
	}
	dir, err := os.MkdirTemp("", "rookery-ssh-")
	if err != nil {
		return nil, err
	}
	s := &Shell{target: target, dir: dir, flags: []string{"-o", "ControlMaster=auto", "-o", "ControlPersist=10m", "-o", "ControlPath=" + filepath.Join(dir, "connection"), "-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=5"}}
	s.flags = append(s.flags, "-T", "-o", "RemoteCommand=none") // an alias may be made for a person at a terminal
	at := strings.LastIndex(target, "@") + 1
	if host, port, err := net.SplitHostPort(target[at:]); err == nil {
		s.target, s.flags = target[:at]+host, append(s.flags, "-p", port)
	}
	if identity != "" {
		s.flags = append(s.flags, "-i", identity)
	}
	who, err := s.run(ctx, "id -u; sudo -n id -u 2>/dev/null || true", nil)
	if err == nil {
		switch ids := strings.Fields(who); {
		case len(ids) > 0 && ids[0] == "0":
		case len(ids) > 1 && ids[1] == "0":
			s.sudo = true
		default:
			err = errors.New("this user is not root there, and sudo asks for a password: sign in as root, or allow it with NOPASSWD in /etc/sudoers.d")
		}
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close ends the connection.
func (s *Shell) Close() error {
	if s.here {
		return nil
	}
	// Where no connection came about there is none to end.
	_ = exec.Command("ssh", append(s.flags, "-O", "exit", "--", s.target)...).Run()
	return os.RemoveAll(s.dir)
}

// Look finds out what the machine is.
func (s *Shell) Look(ctx context.Context) (Machine, error) {
	out, err := s.run(ctx, look, nil)
	if err != nil {
		return Machine{}, err
	}
	return parse(out)
}

// Do takes a step.
func (s *Shell) Do(ctx context.Context, step Step) error {
	var in io.Reader = strings.NewReader(step.Text)
	size := int64(len(step.Text))
	if step.File != "" {
		f, err := os.Open(step.File)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return err
		}
		count, done := s.Meter.Start(filepath.Base(step.File), info.Size())
		defer done()
		in, size = io.TeeReader(f, count), info.Size()
	}
	var show func(string)
	if step.Shown {
		show = s.Show
	}
	_, err := s.runShowing(ctx, fmt.Sprintf("set -e; size=%d\n%s", size, step.Script), in, show)
	return err
}

// begins is the line that a script prints first. What comes before is of the login scripts, such as .bashrc.
const begins = "--- rookery ---"

// run returns what a script prints. The error has the end of what it said about its failure.
func (s *Shell) run(ctx context.Context, script string, in io.Reader) (string, error) {
	return s.runShowing(ctx, script, in, nil)
}

// runShowing is run. If show is not nil, it gets each line that the script prints, and the error does not repeat these.
func (s *Shell) runShowing(ctx context.Context, script string, in io.Reader, show func(string)) (string, error) {
	script = "echo " + quote(begins) + "\n" + script
	command := "sh -c " + quote(script)
	if s.sudo {
		command = "sudo -n " + command
	}
	cmd := exec.CommandContext(ctx, "ssh", append(s.flags, "--", s.target, command)...)
	if s.here {
		cmd = exec.CommandContext(ctx, "sh", "-c", script)
	}
	var out, said bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = in, &out, &said
	cmd.WaitDelay = time.Second // after Ctrl-C the shared connection still has the pipes
	err := cmd.Run()
	login, printed, began := strings.Cut(out.String(), begins+"\n")
	if !began {
		printed = login
	} else if show != nil {
		for line := range strings.Lines(printed) {
			if line = strings.TrimRight(line, " \n"); line != "" {
				show(line)
			}
		}
		printed = ""
	}
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
		words := strings.TrimSpace(printed + "\n" + said.String())
		if lines := strings.Split(words, "\n"); len(lines) > 20 {
			words = strings.Join(lines[len(lines)-20:], "\n")
		}
		if !s.here && cmd.ProcessState != nil && cmd.ProcessState.ExitCode() == 255 { // of ssh itself
			if strings.Contains(words, "Host key verification failed") { // and nobody could be asked
				words += "\nconnect to it with ssh once at a terminal, which shows you the machine's fingerprint"
			}
			return "", fmt.Errorf("ssh: %s", words)
		}
		return "", fmt.Errorf("%w\n%s", err, words)
	}
	if !began {
		return "", fmt.Errorf("it does not run commands as a Linux machine with a shell does: %q", strings.TrimSpace(login))
	}
	return printed, nil
}
