package daemon

import (
	"context"
	"log/slog"

	"github.com/rundigitalplatform/rookery/peer/witness"
)

// Vote is the daemon of a witness. It blocks until ctx ends.
func Vote(ctx context.Context, cfg witness.Config, log *slog.Logger) error {
	unlock, _, err := Lock(cfg.DataDir)
	if err != nil {
		return err
	}
	defer unlock()
	return witness.Run(ctx, cfg, log, func() {
		log.Info("ready, as a witness", "address", cfg.Address, "port", cfg.Port)
		if err := Notify("READY=1"); err != nil {
			log.Warn("systemd was not told that we are ready", "err", err)
		}
	})
}
