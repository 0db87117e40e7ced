// Command wireguard is userspace WireGuard, for kernels that have none. `rookery wireguard` becomes this program, which
// it carries with it (cmd/rookery/embedded).
package main

import (
	"log/slog"
	"os"

	"github.com/rundigitalplatform/rookery/network/overlay/userwg"
)

func main() {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := userwg.Main(log); err != nil {
		log.Error("wireguard", "err", err)
		os.Exit(1)
	}
}
