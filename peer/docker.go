package peer

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/apps/dockerapi"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

// inProcessAPI is the Kubernetes API of this process. Package apiserver has the contracts.
type inProcessAPI interface {
	UserConfig(user.Info) *rest.Config
	DialAs(user.Info) net.Conn
	PodNamespaces(context.Context, user.Info) ([]string, error)
	ServeAudited(http.ResponseWriter, *http.Request, user.Info, http.Handler)
}

// dockerServer serves Docker's API: on the API port as the user who asks, and on a socket as root of this machine. Both
// are audited. It keeps nothing of the cluster between requests.
type dockerServer struct {
	api    inProcessAPI
	engine *dockerapi.Engine
	log    *slog.Logger
}

// newDockerServer returns a server that acts through api.
func newDockerServer(api inProcessAPI, log *slog.Logger) *dockerServer {
	return &dockerServer{api, dockerapi.New(log), log}
}

// ServeHTTP answers below [dockerwire.Prefix]. Package access has authenticated the user, and audits the request.
func (s *dockerServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.as(caller.User(r)).ServeHTTP(w, r)
}

func (s *dockerServer) as(u user.Info) http.Handler {
	config := s.api.UserConfig(u)
	return http.StripPrefix(strings.TrimSuffix(dockerwire.Prefix, "/"), s.engine.Handler(dockerapi.Caller{
		Name: u.GetName(), URL: config.Host, Transport: config.Transport,
		Dial:       func(context.Context) (net.Conn, error) { return s.api.DialAs(u), nil },
		Namespaces: func(ctx context.Context) ([]string, error) { return s.api.PodNamespaces(ctx, u) },
	}))
}

// Run answers on a socket until ctx ends, as the administrator root@PEER. Only root can enter its directory. Without a
// path, and if the socket fails, the peer goes on without it.
func (s *dockerServer) Run(ctx context.Context, socket, peer string) error {
	if socket != "" {
		root := &user.DefaultInfo{Name: "root@" + peer, Groups: []string{user.SystemPrivilegedGroup, user.AllAuthenticated}}
		if err := s.serve(ctx, socket, root); err != nil {
			s.log.Warn("Docker's command line cannot use this peer's socket", "socket", socket, "err", err,
				"cure", "make /run writable, and restart the daemon")
		}
	}
	<-ctx.Done()
	return nil
}

func (s *dockerServer) serve(ctx context.Context, socket string, root user.Info) error {
	dir := filepath.Dir(socket)
	if err := cmp.Or(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.URL.Path, r.URL.RawPath = dockerwire.Prefix+strings.TrimPrefix(r.URL.Path, "/"), "" // for the same rules of auditing
			s.api.ServeAudited(w, r, root, s.as(root))
		}),
		ReadHeaderTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return os.RemoveAll(dir)
}
