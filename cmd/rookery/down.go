package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/peer/reset"
)

func downCommand() *cobra.Command {
	var pods, folders, discard, yes bool
	var grace time.Duration
	c := &cobra.Command{Use: "down", Short: "Stop this machine's peer; its state is kept and its pods live on", Args: cobra.NoArgs,
		Example: `  sudo rookery down
  # Before the machine is switched off: hand its pods over, too
  sudo rookery down --pods`,
		Long: `Stops this machine's peer. Nothing that was written to a replicated volume is lost:
a volume whose pod still runs waits for this peer, and the pod is paused after
90 s without it. With --pods, the pods that another peer can take are handed over
with their volumes, as at a shutdown of the machine, and the others are ended.

It first says which applications this stops. At a terminal it asks if the other
peers would lose their quorum and pause pods; "rookery drain --off" avoids that.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if discard && !folders {
				return errors.New("--discard-snapshots has an effect only with --folders")
			}
			request, limit := "", time.Duration(0)
			if pods = pods || folders; pods {
				request, limit = grace.String(), 3*grace // ordinary pods, critical ones, the last copies
			}
			dir := dataDir()
			if err := needsRoot("down", dir, os.Geteuid()); err != nil {
				return err
			}
			pid, err := daemon.Running(dir)
			if err != nil {
				return err
			}
			if pid != 0 {
				if err := warnOfDown(c, pods, yes); err != nil {
					return err
				}
			}
			if err := stopRequest(dir).stop(request, limit, c.OutOrStdout()); err != nil || pid != 0 && !pods {
				return err
			}
			cfg, err := readConfig() // if it cannot be read, a peer may run with another data directory
			if err != nil {
				return err
			}
			if !pods {
				fmt.Fprintln(c.OutOrStdout(), "No peer runs on this machine.")
				return nil
			}
			if _, err := os.Stat(cfg.DataDir); errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			peer, unlock, err := cfg.stopped(grace, c.ErrOrStderr())
			if err != nil {
				return err
			}
			defer unlock()
			if err = reset.EndPods(c.Context(), peer); !folders {
				return err
			}
			peer.DiscardSnapshots = discard
			if live := reset.ReleaseFolders(c.Context(), peer); live != nil {
				return fmt.Errorf("%w; then run this again", errors.Join(err, live))
			}
			if reset.TellPools(peer); err != nil {
				return podsLeft{err}
			}
			return nil
		}}
	c.Flags().BoolVar(&pods, "pods", false, "end its pods, too, and take their network away; they start again with the peer, or elsewhere")
	c.Flags().BoolVar(&folders, "folders", false, "as --pods, and make its live folders ordinary ones until it starts again")
	c.Flags().BoolVar(&discard, "discard-snapshots", false, "with --folders, delete the snapshots and kept data that hold the room which a folder needs")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.Flags().Var(cli.DurationOrZero(&grace, 30*time.Second), "grace", "how long pods may take to end")
	return c
}

// podsLeft is the error of a `down --folders` that has released all folders, and could not end all pods. By its exit
// status the package's script knows that the program may be removed.
type podsLeft struct{ error }

func (podsLeft) ExitCode() int   { return 3 }
func (e podsLeft) Unwrap() error { return e.error }

// needsRoot is an error unless a user is root or owns the data directory, as that of a witness may. Others cannot even
// tell whether there is a peer.
func needsRoot(verb, dir string, user int) error {
	var owner syscall.Stat_t
	if user == 0 || syscall.Stat(dir, &owner) == nil && int(owner.Uid) == user {
		return nil
	}
	return fmt.Errorf("`rookery %s` needs root: run it with sudo", verb)
}

// stopDaemon ends the daemon of a data directory, if there is one, and waits until it has ended.
func stopDaemon(dir string) error { return terminate(dir, 0) }

// terminate is stopDaemon for a daemon that may take so much longer.
func terminate(dir string, more time.Duration) error {
	pid, err := daemon.Running(dir)
	if err != nil || pid == 0 {
		return err
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop process %d: %w", pid, err)
	}
	for deadline := time.Now().Add(20*time.Second + more); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if now, err := daemon.Running(dir); err != nil || now == 0 {
			return err
		}
	}
	return fmt.Errorf("process %d does not stop; see its log, or end it with `kill -9 %d`: its pods keep running", pid, pid)
}

// stopRequest is a data directory, in which `down` leaves a file for the daemon before it sends the signal. That has the
// daemon's process ID, and the grace if the pods are to end. The daemon adds lines for the user.
type stopRequest string

func (r stopRequest) path() string { return filepath.Join(string(r), "stopping") }

// stop ends the daemon, and passes on what it has to say.
func (r stopRequest) stop(grace string, more time.Duration, out io.Writer) error {
	pid, err := daemon.Running(string(r))
	if err != nil || pid == 0 {
		return err
	}
	if err := os.WriteFile(r.path(), fmt.Appendf(nil, "%d %s\n", pid, grace), 0o600); err != nil {
		fmt.Fprintf(out, "Replicated volumes that are in use wait for this peer, which cannot be asked to end their pods first: %v\n", err)
		return stopDaemon(string(r))
	}
	err = terminate(string(r), more)
	text, unread := os.ReadFile(r.path())
	_, notice, _ := strings.Cut(string(text), "\n")
	fmt.Fprint(out, notice)
	return errors.Join(err, unread, os.Remove(r.path()))
}

// read returns the grace that this process was asked for; asked: it is stopped by `down`.
func (r stopRequest) read() (grace string, asked bool) {
	text, err := os.ReadFile(r.path())
	line, _, _ := strings.Cut(string(text), "\n")
	grace, asked = strings.CutPrefix(line, fmt.Sprintf("%d ", os.Getpid()))
	return grace, asked && err == nil
}

// endPods implements peer.Config.
func (r stopRequest) endPods() (time.Duration, bool) {
	text, asked := r.read()
	grace, err := time.ParseDuration(text)
	return grace, asked && err == nil
}

// answer leaves a notice for `down`, if that waits.
func (r stopRequest) answer(notice string, log *slog.Logger) {
	if _, asked := r.read(); !asked {
		return
	}
	f, err := os.OpenFile(r.path(), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = fmt.Fprintln(f, notice)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		log.Warn("who has stopped this peer is not told what becomes of its volumes", "err", err)
	}
}
