package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/cmd/rookery/embedded"
	"github.com/rundigitalplatform/rookery/peer/witness"
)

// witnesses tells whether this machine only votes: as it did before, or as it is told to now.
func (c *config) witnesses() (bool, error) {
	there, err := identity.Exists(c.DataDir)
	if err != nil || !there {
		return c.Witness, err
	}
	is, err := identity.IsWitness(c.DataDir)
	if err == nil && c.Witness && !is {
		err = fmt.Errorf("this machine is a peer that runs pods. To make it a witness, drain it, run `rookery down` and "+
			"`rookery reset` here, and `rookery peers remove %s` on another peer; then join it with --witness", c.Name)
	}
	return is, err
}

// upWitness joins if it has to, and then becomes the small program that only votes. As a rule it returns only on failure.
func upWitness(ctx context.Context, cfg config, program *selfupdate.Program, log *slog.Logger) error {
	found, addr := preflight(ctx, cfg, nil)
	if err := check.FirstFatal(found); err != nil {
		return err
	}
	logMistakes(log, found)
	unlock, _, err := daemon.Lock(cfg.DataDir)
	if err != nil {
		return err
	}
	defer unlock()
	id, _, err := become(ctx, cfg, addr, log)
	if err != nil {
		return err
	}
	keepSpares(id, log)
	cfg.noteStart(log)
	level, err := cfg.level()
	if err != nil {
		return err
	}
	unlock() // for what this process is next
	return runWitness(ctx, witness.Config{Version: version, DataDir: cfg.DataDir, Address: addr, Chosen: cfg.AdvertiseAddress != "",
		Port: cfg.Port, GossipPort: cfg.GossipPort, Seeds: cfg.seeds(), LogLevel: level,
		Program: program.Path, Args: program.Args}, log)
}

// runWitness replaces this process by the small witness. If rookery was built without it, rookery itself votes until
// ctx ends.
func runWitness(ctx context.Context, cfg witness.Config, log *slog.Logger) error {
	if !embedded.Witness.Carried() {
		log.Warn("this rookery was built without its small witness and takes more memory; build with `make build`")
		return daemon.Vote(ctx, cfg, log)
	}
	text, err := json.Marshal(cfg)
	if err != nil {
		return err
	}
	return embedded.Witness.ExecFromCache([]string{"rookery-witness", string(text)}, os.Environ())
}
