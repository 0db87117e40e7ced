package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/backup/restic"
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
	mux.HandleFunc("POST "+Prefix+"restic/repository", func(w http.ResponseWriter, r *http.Request) {
		if s.decodeQuestion(w, r, &struct{}{}) { // only once the body is read is a lost client noticed
			opened, err := s.Volumes.Restic.OpenRestic(r.Context())
			s.reply(w, opened, err)
		}
	})
	mux.HandleFunc("POST "+Prefix+"restic/snapshots", func(w http.ResponseWriter, r *http.Request) {
		var job restic.Job
		if s.decodeQuestion(w, r, &job) {
			saved, err := s.Volumes.Restic.SaveToRestic(r.Context(), job)
			s.reply(w, saved, err)
		}
	})
	mux.HandleFunc("POST "+Prefix+"restic/restores", func(w http.ResponseWriter, r *http.Request) {
		var request ResticRestore
		if s.decodeQuestion(w, r, &request) {
			s.reply(w, struct{}{}, s.Volumes.Restic.RestoreFromRestic(r.Context(), request))
		}
	})
}

// OpenRestic implements [Restic].
func (c *Client) OpenRestic(ctx context.Context) (opened backup.Repository, err error) {
	err = c.askRestic(ctx, "repository", struct{}{}, &opened)
	return opened, err
}

// SaveToRestic implements [Restic].
func (c *Client) SaveToRestic(ctx context.Context, job restic.Job) (saved restic.Saved, err error) {
	err = c.askRestic(ctx, "snapshots", job, &saved)
	return saved, err
}

// RestoreFromRestic implements [Restic].
func (c *Client) RestoreFromRestic(ctx context.Context, r ResticRestore) error {
	return c.askRestic(ctx, "restores", r, &struct{}{})
}

func (c *Client) askRestic(ctx context.Context, path string, question, answer any) error {
	body, err := json.Marshal(question)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.Base+Prefix+"restic/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := c.do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(answer); err != nil {
		return fmt.Errorf("read the answer of %s: %w", c.Base, err)
	}
	return nil
}
