package main

import (
	"errors"
	"log/slog"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/spare"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
)

func spareConfig(dataDir string) spare.File {
	return spare.File(filepath.Join(dataDir, "config.spare"))
}

// mend puts back the configuration and the files of the identity where the disk has changed them, before they are used, and
// returns their paths. It leaves a peer alone that runs.
func mend(flags *pflag.FlagSet) ([]string, error) {
	dir := dataDir()
	if given := flags.Lookup("data-dir"); given.Changed {
		dir = given.Value.String()
	}
	if pid, err := daemon.Running(dir); err != nil || pid != 0 {
		return nil, nil // the checks of a start say what is wrong with the directory
	}
	config, err := spareConfig(dir).Mend()
	if err != nil {
		return nil, err
	}
	keys, err := identity.Mend(dir)
	return append(config, keys...), err
}

// keepSpares makes the copies for [mend]. A peer can run without them.
func keepSpares(id *identity.Identity, log *slog.Logger) {
	path, _ := configPath()
	path, err := filepath.Abs(path)
	if err == nil {
		err = errors.Join(spareConfig(id.Dir()).Keep(path), id.KeepSpare())
	}
	if err != nil {
		log.Warn("there are no new spare copies of the keys and the configuration", "err", err)
	}
}
