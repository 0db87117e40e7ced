// Package storage answers the routes under /rookery/v1 with which the console moves and promotes volumes, restores kept
// data, and makes and restores backups. The work is that of `rookery volumes` and `rookery backup`, done by the same
// packages with the rights of the user who asks. It runs as a task of this daemon, so it does not end with the request.
package storage

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/backup/schedule"
	"github.com/rundigitalplatform/rookery/keyring"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/caller"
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

// Config is what a [Server] needs; all of it is required.
type Config struct {
	Self    string
	Caller  Caller
	Volumes admin.Volumes
	Files   Files
	Backups schedule.Settings // may be zero
	// Take is [admin.Server.Backup], and ClusterID is what the names of this cluster's backups have.
	Take      func(ctx context.Context, keys bool) (*backup.Backup, error)
	ClusterID func() (string, error)
	// SecretsKeys are this peer's, for backups that lack them.
	SecretsKeys func() []keyring.Key
	Log         *slog.Logger
}

// Server answers the routes. It does nothing until it is asked.
type Server struct {
	cfg   Config
	tasks *tasks
}

// New returns a server whose tasks end with ctx.
func New(ctx context.Context, cfg Config) *Server {
	return &Server{cfg: cfg, tasks: &tasks{ctx: ctx, log: cfg.Log}}
}

// Register adds the routes, each of which has a row in peer/access. Those outside of a namespace check no right
// themselves, but for the tasks: they are for administrators.
func (s *Server) Register(mux *http.ServeMux) {
	mux.HandleFunc("POST /rookery/v1/namespaces/{namespace}/volumes/{claim}/move", answer(s.move))
	mux.HandleFunc("POST /rookery/v1/namespaces/{namespace}/volumes/{claim}/promote", answer(s.promote))
	mux.HandleFunc("GET /rookery/v1/namespaces/{namespace}/kept", answer(s.keptIn))
	mux.HandleFunc("POST /rookery/v1/kept/{id}/restore", answer(s.restoreKept))
	mux.HandleFunc("GET /rookery/v1/backups", answer(s.listBackups))
	mux.HandleFunc("POST /rookery/v1/backups", answer(s.saveBackup))
	mux.HandleFunc("GET /rookery/v1/backups/{name}", answer(s.indexBackup))
	mux.HandleFunc("GET /rookery/v1/backups/{name}/file", s.downloadBackup)
	mux.HandleFunc("POST /rookery/v1/backups/{name}/restore", answer(s.restoreBackup))
	mux.HandleFunc("GET /rookery/v1/storage/tasks", answer(s.listTasks))
	mux.HandleFunc("DELETE /rookery/v1/storage/tasks/{id}", answer(s.endTask))
}

func answer(h func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := h(r)
		caller.Reply(w, v, err)
	}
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
func refused(err error) error { return caller.Errorf(http.StatusConflict, "%w", err) }
