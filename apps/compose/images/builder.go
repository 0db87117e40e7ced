package images

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// systemSocket is where root's own Podman serves its storage.
const systemSocket = "/run/podman/podman.sock"

// Builder is this machine's Podman.
type Builder struct {
	// Peer is the peer on this machine, and Socket is that of its Podman. Either may be empty.
	Peer, Socket string
}

// remote is the URL of the Podman service that builds; empty: the program builds by itself, in its user's storage,
// which is the only way with SSH agents. CONTAINER_HOST comes first, as for podman.
func (b Builder) remote() string {
	if url := os.Getenv("CONTAINER_HOST"); url != "" || b.Socket == "" || b.Socket == systemSocket {
		return url
	}
	return "unix://" + b.Socket
}

// sharesStorage tells whether a build sees the images of the peer on this machine.
func (b Builder) sharesStorage() bool {
	if b.remote() == "" {
		return b.Peer != "" && os.Geteuid() == 0
	}
	return b.Peer != "" && b.remote() == "unix://"+b.Socket
}

// cleanUp is how long an interrupted podman has to remove its working containers.
const cleanUp = 10 * time.Second

// run runs podman. Without a writer for stderr, what it says there is in the error.
func (b Builder) run(ctx context.Context, stdout, stderr io.Writer, args ...string) error {
	verb := args[0]
	if url := b.remote(); url != "" {
		args = slices.Concat([]string{"--url", url}, args)
	}
	var said bytes.Buffer
	if stderr == nil {
		stderr = &said
	}
	cmd := exec.CommandContext(ctx, "podman", args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = stdout, stderr, cleanUp
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	switch err := cmd.Run(); {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("podman %s: %w", verb, ctx.Err())
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("building needs the program podman on this machine: install it, or run this on a peer")
	case err != nil && said.Len() > 0:
		return fmt.Errorf("podman %s: %s (%w)", verb, bytes.TrimSpace(said.Bytes()), err)
	case err != nil:
		return fmt.Errorf("podman %s: %w", verb, err)
	}
	return nil
}

// has tells whether the builder has an image of that name.
func (b Builder) has(ctx context.Context, name string) (bool, error) {
	err := b.run(ctx, nil, nil, "image", "exists", name)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == 1 {
		return false, nil
	}
	return err == nil, err
}

// Prune removes the builds of a service that have lost their name to a later one, and that no container uses.
func (b Builder) Prune(ctx context.Context, namespace, service string) error {
	return b.run(ctx, nil, nil, "image", "prune", "--force", "--filter", "label="+seriesLabel+"="+series(namespace, service))
}

// id is that of a local image.
func (b Builder) id(ctx context.Context, name string) (string, error) {
	var out strings.Builder
	err := b.run(ctx, &out, nil, "image", "inspect", "--format", "{{.Id}}", name)
	return "sha256:" + strings.TrimPrefix(strings.TrimSpace(out.String()), "sha256:"), err
}

// save has load read an archive of the image with these names.
func (b Builder) save(ctx context.Context, names []string, load func(io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	archive, w := io.Pipe()
	saved := make(chan error, 1)
	go func() {
		err := b.run(ctx, w, nil, slices.Concat([]string{"save", "--quiet", "--format", "docker-archive"}, names)...)
		saved <- err
		w.CloseWithError(err)
	}()
	err := load(archive)
	select {
	case failed := <-saved:
		return errors.Join(failed, err)
	default: // the peers have answered before its end, so they say what matters
		cancel()
		archive.Close()
		<-saved
		return err
	}
}
