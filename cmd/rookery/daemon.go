package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
)

// upDetached starts the daemon in the background and waits until it serves. The daemon says so as
// it does to systemd, whatever goes into its log.
func upDetached(ctx context.Context, cfg config) error {
	if pid, err := daemon.Running(cfg.DataDir); err != nil || pid != 0 {
		if err == nil {
			err = cfg.runsAsAsked(pid)
		}
		if err == nil {
			fmt.Printf("this machine's peer runs already (process %d)\n", pid)
			cfg.warn(os.Stderr)
		}
		return err
	}
	if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
		return fmt.Errorf("make data directory: %w", err)
	}
	wasPeer, err := identity.Exists(cfg.DataDir)
	if err != nil {
		return err
	}
	logPath := filepath.Join(cfg.DataDir, "rookery.log")
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	began, err := log.Seek(0, 2)
	if err != nil {
		return err
	}
	self, err := cfg.program()
	if err != nil {
		return err
	}
	args := inForeground(os.Args[1:])
	socket, ready, err := readiness()
	if err != nil {
		return err
	}
	defer os.RemoveAll(filepath.Dir(socket)) // nobody reads it any more
	cmd := exec.Command(self, args...)
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+socket)
	if cfg.Token != "" {
		cmd.Env = append(cmd.Env, variableOf("token")+"="+cfg.Token)
	}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case <-ready:
		fmt.Print(cfg.beginning(wasPeer))
		fmt.Printf("the peer runs (process %d); its log is %s\n", cmd.Process.Pid, logPath)
		cfg.warn(os.Stderr)
		fmt.Fprint(os.Stderr, cfg.notRemembered())
		return nil
	case <-ended:
		return fmt.Errorf("the peer did not start: %s (%s)", lastWords(logPath, began), logPath)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// beginning is the line that says which cluster a first start has put this machine in.
func (c *config) beginning(wasPeer bool) string {
	switch {
	case wasPeer:
		return ""
	case len(c.Join) > 0:
		return fmt.Sprintf("joined the cluster of %s as %s\n", strings.Join(c.Join, ", "), c.Name)
	}
	return fmt.Sprintf("made a new cluster, with %s as its first peer; `rookery token create` prints how other machines join it\n",
		c.Name)
}

// program is the file that the daemon is started from, and that a bundle updates.
func (c *config) program() (string, error) {
	if c.installed != "" {
		return c.installed, nil
	}
	return os.Executable()
}

// inForeground returns the arguments of the daemon: those that were given, without what is done before it starts, and
// without the join token, because every local user can read a process's arguments.
func inForeground(given []string) (args []string) {
	for i := 0; i < len(given); i++ {
		switch a := given[i]; {
		case a == "--bundle", a == "--token":
			i++ // and its value
		case a == "-d", strings.HasPrefix(a, "--detach"), strings.HasPrefix(a, "--bundle="), strings.HasPrefix(a, "--token="):
		default:
			args = append(args, a)
		}
	}
	return args
}

// readiness returns a socket for sd_notify(3), alone in its directory, and what is closed once READY=1
// comes there.
func readiness() (path string, ready <-chan struct{}, err error) {
	dir, err := os.MkdirTemp("", "rookery-")
	if err != nil {
		return "", nil, err
	}
	path = filepath.Join(dir, "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	came := make(chan struct{})
	go func() {
		defer conn.Close()
		for text := make([]byte, 4096); ; {
			n, err := conn.Read(text)
			if err != nil {
				return
			}
			if strings.Contains(string(text[:n]), "READY=1") {
				close(came)
				return
			}
		}
	}()
	return path, came, nil
}

// lastWords is the last line that a program has put into its log since it began at that byte.
func lastWords(log string, began int64) string {
	text, err := os.ReadFile(log)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text[min(began, int64(len(text))):])), "\n")
	if last := strings.TrimPrefix(lines[len(lines)-1], "rookery: "); last != "" {
		return last
	}
	return "it exited without a message"
}
