package deviceplugin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	v1 "k8s.io/api/core/v1"
	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Server takes the registrations of plugins for a manager. Its methods may be called concurrently.
type Server struct {
	api.UnimplementedRegistrationServer
	Manager *Manager
	Drivers Drivers
	// Label lets containers use a directory under SELinux.
	Label func(dir string) error
	// Go runs f with a context that ends with the daemon, which waits for f. If it has ended, f runs at once.
	Go func(f func(context.Context))

	mu      sync.Mutex
	started bool
}

// Start makes the directories, and serves in them until the daemon ends. Once it has succeeded it does nothing.
func (s *Server) Start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started {
		return nil
	}
	if err := s.start(s.Manager.cfg.Dir); err != nil {
		return fmt.Errorf("listen for device plugins: %w", err)
	}
	s.started = true
	return nil
}

func (s *Server) start(dir Dir) error {
	for _, sub := range []string{dir.join(socketsDir), dir.join(registryDir), dir.Drivers()} {
		if err := os.MkdirAll(sub, 0o750); err != nil {
			return err
		}
		if err := s.Label(sub); err != nil {
			return err
		}
	}
	listener, err := listen(dir.join(socketsDir))
	if err != nil {
		return err
	}
	if err := s.watchRegistry(dir.join(registryDir)); err != nil {
		return errors.Join(err, listener.Close())
	}
	server := grpc.NewServer(grpc.WaitForHandlers(true))
	api.RegisterRegistrationServer(server, s)
	s.Go(func(ctx context.Context) {
		context.AfterFunc(ctx, server.Stop)
		if err := server.Serve(listener); ctx.Err() == nil {
			s.Manager.cfg.Log.Error("device plugins cannot register until rookery is restarted", "err", err)
		}
	})
	return nil
}

// listen removes all sockets first: that, or the new kubelet.sock, tells running plugins to register again.
func listen(dir string) (net.Listener, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if e.Type() == fs.ModeSocket {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return nil, err
			}
		}
	}
	return shortened(dir, func(dir string) (net.Listener, error) {
		listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, filepath.Base(api.KubeletSocket))})
		if err == nil {
			listener.SetUnlinkOnClose(false) // by then the short name means something else
		}
		return listener, err
	})
}

// shortened calls f with a short name for a path: a socket's address has 108 bytes, and plugins count on the kubelet's
// short directory.
func shortened[T any](path string, f func(path string) (T, error)) (none T, err error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return none, fmt.Errorf("open %s: %w", path, err)
	}
	defer unix.Close(fd)
	return f(beneath.Self(fd))
}

func dial(socket string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///localhost", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithIdleTimeout(0), // a DRA driver counts as running while its connection is up
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return shortened(socket, func(path string) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", path) })
		}))
}

// Register is what plugins call at kubelet.sock.
func (s *Server) Register(ctx context.Context, r *api.RegisterRequest) (*api.Empty, error) {
	socket := filepath.Join(s.Manager.cfg.Dir.join(socketsDir), filepath.Join("/", r.Endpoint))
	return &api.Empty{}, s.connectPlugin(ctx, r.ResourceName, []string{r.Version}, socket)
}

// connectPlugin hands the device plugin at a socket to the manager.
func (s *Server) connectPlugin(ctx context.Context, name string, versions []string, socket string) error {
	return s.connect(socket, func(conn *grpc.ClientConn) (func(context.Context), error) {
		return s.Manager.Register(ctx, v1.ResourceName(name), versions, api.NewDevicePluginClient(conn))
	})
}

// connect keeps a connection to a socket for as long as what register returns runs.
func (s *Server) connect(socket string, register func(*grpc.ClientConn) (follow func(context.Context), _ error)) error {
	conn, err := dial(socket)
	if err != nil {
		return err
	}
	follow, err := register(conn)
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	s.Go(func(ctx context.Context) {
		defer conn.Close()
		follow(ctx)
	})
	return nil
}
