package admin

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/backup"
)

// backup answers with the file, which is not encrypted here: the connection is.
func (s *Server) backup(w http.ResponseWriter, r *http.Request) {
	b, err := s.Backup(r.Context(), r.URL.Query().Has("keys"))
	if err != nil {
		s.reply(w, nil, err)
		return
	}
	if err := b.Write(w, nil); err != nil {
		s.Log.Debug("a backup was not read", "err", err)
		panic(http.ErrAbortHandler) // who asked must not take a part for the whole
	}
}

// Backup asks for the cluster's state and identity, and the keys of its Secrets if keys is set.
func (c *Client) Backup(ctx context.Context, keys bool) (*backup.Backup, error) {
	path := "backup"
	if keys {
		path += "?keys"
	}
	resp, err := c.open(ctx, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return backup.Read(resp.Body, nil)
}
