// Package witness is the small program that `rookery up --witness` becomes (cmd/witness). It is apart because the
// packages of Kubernetes in rookery take more memory than a router has to spare, used or not.
//
// `make build` puts it at witness.zst before it compiles rookery. A rookery that was compiled without it does the same
// itself, with more memory.
package witness

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"syscall"

	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/cmd/rookery/packed"
	"github.com/rundigitalplatform/rookery/peer/witness"
)

//go:embed witness*
var files embed.FS

// Run votes until ctx ends. As a rule it returns only on failure, because this process becomes another program.
func Run(ctx context.Context, cfg witness.Config, log *slog.Logger) error {
	path, err := packed.Program{Name: "witness", Files: files}.Unpack()
	if errors.Is(err, fs.ErrNotExist) {
		log.Warn("this rookery was built without its small witness and takes more memory; build with `make build`")
		return daemon.Vote(ctx, cfg, log)
	}
	if err != nil {
		return err
	}
	text, err := json.Marshal(cfg)
	if err != nil {
		return err
	}
	if err := syscall.Exec(path, []string{"rookery-witness", string(text)}, os.Environ()); err != nil {
		return fmt.Errorf("run %s: %w", path, err)
	}
	return nil
}
