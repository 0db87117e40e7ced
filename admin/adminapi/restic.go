package adminapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// Restic runs restic on the peer that has a volume. [Client] is one, too. A call lasts as long as restic does, and
// ends it when its context ends.
type Restic interface {
	restic.Cluster
	RestoreFromRestic(ctx context.Context, r ResticRestore) error
}

// ResticRestore asks to fill a volume that awaits its files.
type ResticRestore struct {
	Volume string        `json:"volume"`
	From   backup.Volume `json:"from"`
	// Access opens the repository; nil: the settings of the volume's peer do.
	Access *restic.Access `json:"access,omitempty"`
}

func (s *Server) handleRestic(mux *http.ServeMux) {
	mux.HandleFunc("POST "+adminwire.Prefix+"restic/repository", func(w http.ResponseWriter, r *http.Request) {
		if s.decodeQuestion(w, r, &struct{}{}) { // only once the body is read is a lost client noticed
			opened, err := s.Volumes.Restic.OpenRestic(r.Context())
			s.reply(w, opened, err)
		}
	})
	mux.HandleFunc("POST "+adminwire.Prefix+"restic/snapshots", func(w http.ResponseWriter, r *http.Request) {
		var job restic.Job
		if s.decodeQuestion(w, r, &job) {
			saved, err := s.Volumes.Restic.SaveToRestic(r.Context(), job)
			s.reply(w, saved, err)
		}
	})
	mux.HandleFunc("POST "+adminwire.Prefix+"restic/restores", func(w http.ResponseWriter, r *http.Request) {
		var request ResticRestore
		if s.decodeQuestion(w, r, &request) {
			s.reply(w, struct{}{}, s.Volumes.Restic.RestoreFromRestic(r.Context(), request))
		}
	})
}

// OpenRestic implements [Restic].
func (c *Client) OpenRestic(ctx context.Context) (opened backup.Repository, err error) {
	err = c.post(ctx, "restic/repository", struct{}{}, &opened)
	return opened, err
}

// SaveToRestic implements [Restic].
func (c *Client) SaveToRestic(ctx context.Context, job restic.Job) (saved restic.Saved, err error) {
	err = c.post(ctx, "restic/snapshots", job, &saved)
	return saved, err
}

// RestoreFromRestic implements [Restic].
func (c *Client) RestoreFromRestic(ctx context.Context, r ResticRestore) error {
	return c.post(ctx, "restic/restores", r, &struct{}{})
}
