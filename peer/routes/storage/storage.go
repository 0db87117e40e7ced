// Package storage answers the routes under /rookery/v1 with which commands and the console move, promote and restore
// volumes, list restore points, and make and restore backups. A route plans, and submits an operation
// (volume/operation). The functions that hand their plans to the executor are here too.
package storage

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// Caller gives the rights of who has sent a request. [caller.Caller] is one.
type Caller interface {
	Config(*http.Request) *rest.Config
	Allowed(*http.Request, authorizationv1.ResourceAttributes) error
}

// Files reach those of a PersistentVolume, whichever peer has them. Package peer/volumes has them.
type Files interface {
	Archive(ctx context.Context, volume string) (io.ReadCloser, error)
	FillVolume(ctx context.Context, volume string, archive io.Reader) error
	Deleted(ctx context.Context, volume string) (bool, error)
}

// Config is what a [Server] needs. Without the last group of fields, its operations end with it, and backups are
// not restored as restore points.
type Config struct {
	Self    string
	Caller  Caller
	Volumes adminapi.Volumes
	Files   Files
	Backups schedule.Settings // may be zero
	// Take is [adminapi.Server.Backup], and ClusterID is what the names of this cluster's backups have.
	Take      func(ctx context.Context, keys bool) (*backup.Backup, error)
	ClusterID func() (string, error)
	// SecretsKeys are this peer's, for backups that lack them.
	SecretsKeys func() []keyring.Key
	Log         *slog.Logger

	// Operations are the site's. The caller runs them, with [Server.Kinds].
	Operations *runner.Store
	// API has the daemon's own rights, Stores say what the peers have, and Alive whether one lives.
	API    *rest.Config
	Stores rewind.Peers
	Alive  func(peer string) bool
	// Site takes the place of Backups.
	Site schedule.Site
	// Damaged is [schedule.Damaged]. It may be nil.
	Damaged func() (map[string]string, error)
	// Series is the value of [backup.SeriesKey]. nil: the cluster was never restored.
	Series func() string
	// Leader is "" while there is none.
	Leader func() string
	// Aliases are those of the claims that exist, and of the deleted ones of some kept data. It may be nil.
	Aliases func(...inventory.Kept) alias.Set
	// Scrub is that of a move. It may be nil.
	Scrub func(ctx context.Context, peer string, volumes ...string) (inventory.Scrub, error)
}

// Server answers the routes. It does nothing until it is asked.
type Server struct {
	cfg     Config
	catalog catalog
	// local has the operations that only this daemon knows. runLocal begins to run them, once.
	local    *runner.Store
	runLocal func()
}

// New returns a server whose own work ends with ctx.
func New(ctx context.Context, cfg Config) *Server {
	if cfg.Alive == nil {
		cfg.Alive = func(string) bool { return true }
	}
	if cfg.Aliases == nil {
		cfg.Aliases = func(...inventory.Kept) alias.Set { return nil }
	}
	s := &Server{cfg: cfg, local: runner.NewStore(raftstore.NewMemory(), cfg.Self)}
	s.runLocal = sync.OnceFunc(func() {
		go func() {
			own := runner.Runner{Store: s.local, Kinds: s.Kinds(), Log: cfg.Log}
			if err := own.Lead(ctx, func(string) bool { return false }); ctx.Err() == nil {
				cfg.Log.Error("this peer makes no more backups on request", "err", err)
			}
		}()
	})
	return s
}

// Register adds the routes, each of which has a row in peer/routes/access. Those outside of a namespace check no right
// themselves, but for the operations, whose path is storage/tasks: they are for administrators.
func (s *Server) Register(mux *http.ServeMux) {
	mux.HandleFunc("POST /rookery/v1/namespaces/{namespace}/volumes/{claim}/move", reply.Answer(s.move))
	mux.HandleFunc("POST /rookery/v1/namespaces/{namespace}/volumes/{claim}/promote", reply.Answer(s.promote))
	mux.HandleFunc("GET /rookery/v1/namespaces/{namespace}/kept", reply.Answer(s.keptIn))
	mux.HandleFunc("GET /rookery/v1/namespaces/{namespace}/restore-points", reply.Answer(s.listPoints))
	mux.HandleFunc("POST /rookery/v1/namespaces/{namespace}/restore", reply.Answer(s.restorePoint))
	mux.HandleFunc("GET /rookery/v1/restore-points", reply.Answer(s.listPoints))
	mux.HandleFunc("POST /rookery/v1/kept/{id}/restore", reply.Answer(s.restoreKept))
	mux.HandleFunc("GET /rookery/v1/backups", reply.Answer(s.listBackups))
	mux.HandleFunc("POST /rookery/v1/backups", reply.Answer(s.saveBackup))
	mux.HandleFunc("GET /rookery/v1/backups/{name}", reply.Answer(s.indexBackup))
	mux.HandleFunc("GET /rookery/v1/backups/{name}/file", s.downloadBackup)
	mux.HandleFunc("POST /rookery/v1/backups/{name}/restore", reply.Answer(s.restoreBackup))
	mux.HandleFunc("GET /rookery/v1/storage/tasks", reply.Answer(s.listOperations))
	mux.HandleFunc("DELETE /rookery/v1/storage/tasks/{id}", reply.Answer(s.endOperation))
}

// client is the sender of r.
func (s *Server) client(r *http.Request) (kubernetes.Interface, error) {
	client, err := kubernetes.NewForConfig(s.cfg.Caller.Config(r))
	if err != nil {
		return nil, fmt.Errorf("make a client: %w", err)
	}
	return client, nil
}

// refused is the answer to a request whose plan has failed. Nothing was changed.
func refused(err error) error { return reply.Errorf(http.StatusConflict, "%w", err) }
