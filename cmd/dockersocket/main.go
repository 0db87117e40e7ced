// Command dockersocket is the sidecar of a Compose service that mounts docker.sock.
//
//	docker-socket serve SOCKET DIR   serves Docker's API; DIR has token, ca.crt, and the pod's namespace, name and uid
//	docker-socket probe SOCKET       succeeds if that listens
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/apps/dockerapi"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 3 && args[0] == "serve":
		return serve(ctx, args[1], args[2])
	case len(args) == 2 && args[0] == "probe":
		conn, err := net.Dial("unix", args[1])
		if err != nil {
			return err
		}
		return conn.Close()
	}
	return errors.New("usage: docker-socket serve SOCKET DIR | probe SOCKET")
}

func serve(ctx context.Context, socket, dir string) error {
	address := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	account, err := dockerapi.Sidecar(address, os.DirFS(dir))
	if err != nil {
		return err
	}
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	unix.Umask(0o111) // any user of a container that mounts it may connect
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}
	listener.SetUnlinkOnClose(false) // a missing subPath would be made a directory
	failed := make(chan error, 1)
	go func() { failed <- http.Serve(listener, dockerapi.New(slog.Default()).Handler(account)) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil
	}
}
