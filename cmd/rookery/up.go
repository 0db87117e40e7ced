package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/cmd/internal/headroom"
	"github.com/rundigitalplatform/rookery/node/podlogs"
	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/peer/reset"
	"github.com/rundigitalplatform/rookery/peer/tuning"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

// upOptions are the flags of `up`, and of `init` and `join`, which are forms of it.
type upOptions struct {
	cfg    config
	detach bool
	bundle string
}

func upCommand() *cobra.Command {
	var o upOptions
	c := &cobra.Command{
		Use: "up", Short: "Make this machine a peer, and resume it after a reboot", Args: cobra.NoArgs,
		Example: `  # On the first machine: make a cluster, in the background
  sudo rookery up --detach
  # On each further machine: join it, with the line that 'rookery token create' prints
  sudo rookery up --detach --join 192.168.1.10 --token - <<<TOKEN
  # Only vote, as the third machine beside two
  sudo rookery up --detach --witness --join 192.168.1.10 --token - <<<TOKEN
  # Start without internet
  sudo rookery up --detach --bundle site.tar.zst`,
		Long: `On a machine that is no peer yet, 'rookery up' makes a cluster, or joins one with --join and
--token. Later, and after a reboot, it resumes. It runs until it is told to stop; pods live on
without it.

With --witness, a machine that joins only votes. Beside two others it lets either
of them go on without the other. It runs no pods and needs no Podman.

With --bundle FILE it needs no network: what 'rookery bundle' has packed is installed,
its images are loaded, and its manifests are applied once the API is ready.

Each setting below is also a key of ` + defaultConfig + ` and an environment variable
(--data-dir is data-dir and ROOKERY_DATA_DIR). A flag wins over the environment, and that over the file.
Those that all peers share are better stored in the cluster, with 'rookery settings set'.
Settings are read at the start: --detach fails if the peer runs already with others than those given.`,
		RunE: func(c *cobra.Command, _ []string) error {
			// A service may have the flags of its join in its command line for good.
			typed := c.Flags().Changed("join") && os.Getenv("NOTIFY_SOCKET") == ""
			return o.run(c, func() error { return o.cfg.canResume(typed) })
		},
	}
	o.flags(c.Flags())
	return c
}

func (o *upOptions) flags(f *pflag.FlagSet) {
	f.SortFlags = false
	f.BoolVarP(&o.detach, "detach", "d", false, "run in the background, and return when the API is ready")
	f.StringVar(&o.bundle, "bundle", "", "start from this file, which 'rookery bundle' made")
	cli.Group(f, groupStart, "detach", "bundle")
	o.cfg.flags(f)
}

// run reads the configuration and starts the peer, unless allowed says that the verb does not fit this machine.
func (o *upOptions) run(c *cobra.Command, allowed func() error) (err error) {
	if err := o.cfg.readToken(c); err != nil {
		return err
	}
	if o.cfg.mended, err = mend(c.Flags()); err != nil {
		return err
	}
	for _, path := range o.cfg.mended {
		fmt.Fprintf(c.ErrOrStderr(), "%s was damaged, and was put back from its spare copy\n", path)
	}
	if err := o.cfg.read(c.Flags()); err != nil {
		return err
	}
	if err := peer.SealFolders(o.cfg.DataDir); err != nil && !errors.Is(err, os.ErrPermission) { // a later step asks for root
		fmt.Fprintln(c.ErrOrStderr(), "Warning:", err)
	}
	if !selfupdate.Resumed() { // else `init` or `join` has done its work before the update
		if err := cmp.Or(o.cfg.checkDisks(), allowed()); err != nil { // before anything is written
			return slowly(c.Context(), err, 0)
		}
	}
	if o.bundle != "" {
		return upFrom(c.Context(), o.bundle, o.cfg, o.detach, c.OutOrStdout())
	}
	if o.detach {
		return upDetached(c.Context(), o.cfg)
	}
	began := time.Now()
	err = up(c.Context(), o.cfg, nil)
	return slowly(c.Context(), err, time.Since(began))
}

// up is the daemon. It calls ready when it serves, nil: nothing. If a bundle updates the program, it becomes the new one.
func up(ctx context.Context, cfg config, ready func()) error {
	path, err := cfg.program()
	if err != nil {
		return err
	}
	program := &selfupdate.Program{Path: path, Version: version, Args: inForeground(os.Args[1:])}
	return program.Run(ctx, func(ctx context.Context) error { return runPeer(ctx, cfg, program, ready) })
}

// runPeer looks before it leaps, becomes somebody, and runs.
func runPeer(ctx context.Context, cfg config, program *selfupdate.Program, ready func()) (err error) {
	headroom.End()
	level, err := cfg.level()
	if err != nil {
		return err
	}
	log := newLog(os.Stderr, level)
	if votes, err := cfg.witnesses(); err != nil {
		return err
	} else if votes {
		return upWitness(ctx, cfg, program, log)
	}
	tuning.Collector()
	go tuning.Tidy(ctx) // it returns only nil
	tuning.Scheduler(ctx, log)
	if err := peer.SetUpLibraries(log); err != nil {
		return err
	}

	engine, err := cfg.engine(log.With("component", "runtime"))
	if err != nil {
		return err
	}
	// Before the first request: that has systemd start Podman, and give up its socket if a torn file makes that fail.
	kept := &storage{podman: engine, dir: cfg.DataDir}
	if err := kept.mendFiles(ctx, log); err != nil {
		return err
	}
	warnIfSilent(ctx, engine.Ping, cfg.PodmanSocket, log)
	found, addr := preflight(ctx, cfg, engine)
	if err := check.FirstFatal(found); err != nil {
		return kept.explain(err)
	}
	logMistakes(log, found)
	unlock, crashed, err := daemon.Lock(cfg.DataDir)
	if err != nil {
		return err
	}
	defer unlock()
	kept.thorough = crashed
	id, first, err := become(ctx, cfg, addr, log)
	if err != nil {
		return err
	}
	if err := id.EnsureKubeconfig(fmt.Sprintf("https://127.0.0.1:%d", cfg.Port)); err != nil {
		return err
	}
	keepSpares(id, log)
	if err := kept.inheritPulls(ctx); err != nil {
		log.Warn("images that were pulled before a reset count as loaded by hand, and go into backups", "err", err)
	}
	cfg.takeStored() // again: a join has brought them
	defer cfg.site.files.close()
	if err := cfg.validate(); err != nil {
		return err
	}
	cfg.noteStart(log)
	var started atomic.Bool
	failed := cfg.beginTrial(program.Restart, log)
	defer func() {
		if err != nil && !started.Load() {
			failed(err)
		}
	}()
	settled, err := cfg.peer(id, kept, addr, log)
	if err != nil {
		return err
	}
	settled.Program, settled.Settings = program, cfg.siteDaemon(program)
	p, err := peer.New(settled)
	if err != nil {
		return err
	}
	if first {
		if err := p.Bootstrap(); err != nil {
			return err
		}
		if err := os.Remove(filepath.Join(cfg.DataDir, foundedMark)); err != nil {
			return err
		}
	}
	err = p.Run(ctx, func(took time.Duration) {
		started.Store(true)
		log.Info("ready", "peer", id.Name(), "address", addr, "port", cfg.Port, "took", took, "kubeconfig", id.KubeconfigPath())
		if err := daemon.Notify("READY=1"); err != nil {
			log.Warn("systemd was not told that we are ready", "err", err)
		}
		if ready != nil {
			ready()
		}
	})
	if errors.Is(err, cluster.ErrClone) { // its pods are those of its original
		err = errors.Join(err, reset.EndPods(ctx, reset.Config{
			DataDir: cfg.DataDir, Logs: podlogs.Dir(cfg.PodLogsDir), Engine: engine, Grace: time.Second, Log: log,
		}))
	}
	return err
}

// warnIfSilent says what the start is about to wait for, which may take minutes. Other errors are for [preflight].
func warnIfSilent(ctx context.Context, ping func(context.Context) error, socket string, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if errors.Is(ping(ctx), context.DeadlineExceeded) {
		log.Warn("waiting for Podman, which does not answer; if that lasts, `systemctl restart podman`", "socket", socket)
	}
}

// engine is this machine's Podman, which is not asked anything yet.
func (c *config) engine(log *slog.Logger) (*podman.Runtime, error) {
	return podman.New(podman.Config{
		Socket: c.PodmanSocket, Owner: "rookery", Logger: log, Handlers: c.Images.Handlers,
		PidsLimit: c.Resources.Pids, Registries: os.Getenv("CONTAINERS_REGISTRIES_CONF"), // as Podman reads it
	})
}
