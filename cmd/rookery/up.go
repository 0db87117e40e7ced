package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/rookery/daemon"
	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/peer/check"
	"github.com/rundigitalplatform/rookery/peer/idle"
	"github.com/rundigitalplatform/rookery/peer/memory"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

func upCommand() *cobra.Command {
	var cfg config
	var detach bool
	var from string
	c := &cobra.Command{
		Use: "up", Short: "Make this machine a peer, and resume it after a reboot", Args: cobra.NoArgs,
		Long: `On the first machine 'rookery up' makes a cluster. On each further one,
'rookery up --join HOST --token TOKEN' joins it; 'rookery token create' on any
peer prints that line. Later, and after a reboot, 'rookery up' resumes.

With --witness, a machine that joins only votes. Beside two others it lets either
of them go on without the other. It runs no pods and needs no Podman.

With --bundle FILE it needs no network: what 'rookery bundle' has packed is installed,
its images are loaded, and its manifests are applied once the API is ready.

It runs until it is told to stop; pods live on without it.`,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if cfg.mended, err = mend(c.Flags()); err != nil {
				return err
			}
			for _, path := range cfg.mended {
				fmt.Fprintf(c.ErrOrStderr(), "%s was damaged, and was put back from its spare copy\n", path)
			}
			path, explicit := configPath()
			if err := load(c.Flags(), path, explicit, os.Environ()); err != nil {
				return err
			}
			cfg.keepName(c.Flags())
			if err := cfg.validate(); err != nil {
				return err
			}
			cfg.given = givenSettings(c.Flags())
			if from != "" {
				return upFrom(c.Context(), from, cfg, detach, c.OutOrStdout())
			}
			if detach {
				return upDetached(c.Context(), cfg)
			}
			began := time.Now()
			err = up(c.Context(), cfg, nil)
			return slowly(c.Context(), err, time.Since(began))
		},
	}
	cfg.flags(c.Flags())
	c.Flags().StringVar(&from, "bundle", "", "start from this file, which 'rookery bundle' made")
	c.Flags().BoolVarP(&detach, "detach", "d", false, "run in the background, and return when the API is ready")
	return c
}

// up is the daemon: it looks before it leaps, becomes somebody, and runs. It calls ready when it serves, nil: nothing.
func up(ctx context.Context, cfg config, ready func()) error {
	level, err := cfg.level()
	if err != nil {
		return err
	}
	log := newLog(os.Stderr, level)
	if votes, err := cfg.witnesses(); err != nil {
		return err
	} else if votes {
		return upWitness(ctx, cfg, log)
	}
	memory.Tune()
	idle.Tune(ctx, log)
	if err := setUpLibraries(log); err != nil {
		return err
	}

	engine, err := podman.New(podman.Config{Socket: cfg.PodmanSocket, Owner: "rookery", Logger: log.With("component", "runtime"), Handlers: cfg.Images.Handlers,
		Registries: os.Getenv("CONTAINERS_REGISTRIES_CONF")}) // as Podman reads it
	if err != nil {
		return err
	}
	kept := &storage{podman: engine, dir: cfg.DataDir}
	if err := kept.mendFiles(ctx, log); err != nil {
		return err
	}
	if err := check.FirstFatal(vital(ctx, cfg, engine)); err != nil {
		return kept.explain(err)
	}
	settings, err := cfg.clusterSettings()
	if err != nil {
		return err
	}
	addr, err := cfg.address(ctx, settings)
	if err != nil {
		return err
	}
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
	settled, err := cfg.peer(id, kept, addr, log)
	if err != nil {
		return err
	}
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
	return p.Run(ctx, func(took time.Duration) {
		log.Info("ready", "peer", id.Name(), "address", addr, "port", cfg.Port, "took", took, "kubeconfig", id.KubeconfigPath())
		if err := daemon.Notify("READY=1"); err != nil {
			log.Warn("systemd was not told that we are ready", "err", err)
		}
		if ready != nil {
			ready()
		}
	})
}

// foundedMark is there from before a new cluster's identity is made until its
// store has been bootstrapped: a power loss in between must not leave an identity
// without a cluster. After that it must go: a founder whose state is lost has to
// get it from the others, not to found the cluster once more.
const foundedMark = "founding"

// become makes or loads this peer's identity: of a new cluster, of the one to
// join, or the one it has. first says that this peer is founding its cluster.
func become(ctx context.Context, cfg config, addr netip.Addr, log *slog.Logger) (id *identity.Identity, first bool, err error) {
	if err := identity.ValidateName(cfg.Name); err != nil {
		return nil, false, err
	}
	mark := filepath.Join(cfg.DataDir, foundedMark)
	there, err := identity.Exists(cfg.DataDir)
	if err != nil {
		return nil, false, err
	}
	switch {
	case there:
		id, err := identity.Load(cfg.DataDir)
		if err != nil {
			return nil, false, err
		}
		if id.Name() != cfg.Name {
			return nil, false, fmt.Errorf("%s belongs to the peer %q, not %q: remove the setting `name` or start it with --name %s, "+
				"or choose another --data-dir", cfg.DataDir, id.Name(), cfg.Name, id.Name())
		}
		if cfg.Token != "" {
			token, err := cluster.ParseToken(cfg.Token)
			if err != nil {
				return nil, false, err
			}
			if token.Pin != id.Pin() && id.AuthoritiesMark() == "" { // else it is of before the CA was rotated
				return nil, false, fmt.Errorf("this machine is a peer of another cluster than the token: to leave that, type `rookery reset` here, and `rookery peers remove %s` on another of its peers; then join", cfg.Name)
			}
		}
		if len(cfg.Join) > 0 {
			log.Info("this machine is a peer of its cluster already, it does not have to join")
		}
		_, err = os.Stat(mark)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, false, err
		}
		return id, err == nil, nil
	case len(cfg.Join) > 0 && cfg.Token == "":
		return nil, false, errors.New("--join needs a --token; `rookery token create` on a peer prints the whole line")
	case cfg.Token != "" && len(cfg.Join) == 0:
		return nil, false, errors.New("--token needs --join HOST, the name or address of a peer; `rookery token create` on a peer prints the whole line")
	case len(cfg.Join) > 0:
		var refusals []error
		for _, host := range cfg.Join {
			joined, err := cluster.Join(ctx, host, cfg.Token, cluster.JoinOptions{
				Dir: cfg.DataDir, Name: cfg.Name, Address: addr, Port: cfg.Port, GossipPort: cfg.GossipPort, Version: version, Witness: cfg.Witness, Keys: cfg.keepKeys,
			})
			if err == nil {
				log.Info("joined the cluster", "through", host, "podCIDR", joined.Self.PodCIDR)
				return joined.Identity, false, nil
			}
			refusals = append(refusals, err)
		}
		return nil, false, errors.Join(refusals...)
	}
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return nil, false, err
	}
	made, err := cfg.settings()
	if err != nil {
		return nil, false, err
	}
	id, err = identity.Create(cfg.DataDir, identity.Options{Name: cfg.Name, Addresses: []netip.Addr{addr}, Settings: made})
	if err == nil {
		log.Info("made a new cluster", "peer", cfg.Name, "address", addr)
	}
	return id, true, err
}
