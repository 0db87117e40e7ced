package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// PoolChange adds a pool if it has a Dir, renames it if it has a Name, and else has it removed.
type PoolChange struct {
	Dir       string `json:"dir,omitempty"`
	Name      string `json:"name,omitempty"`
	Successor string `json:"successor,omitempty"` // the pool that gets its data; "": the default one
	Force     bool   `json:"force,omitempty"`     // its disk is gone, and its data is given up
}

func (s *Server) handlePools(mux *http.ServeMux) {
	mux.HandleFunc("GET "+adminwire.Prefix+"pools", func(w http.ResponseWriter, r *http.Request) {
		all, err := s.Volumes.Pools(r.Context())
		s.reply(w, all, err)
	})
	mux.HandleFunc("POST "+adminwire.Prefix+"pools/{peer}/{name}", func(w http.ResponseWriter, r *http.Request) {
		s.reply(w, struct{}{}, s.changePool(r))
	})
}

func (s *Server) changePool(r *http.Request) error {
	var how PoolChange
	if err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, 64<<10)).Decode(&how); err != nil {
		return requestError(err.Error())
	}
	peer, name := r.PathValue("peer"), r.PathValue("name")
	if peer == s.Self {
		if err := s.Volumes.ChangePool(name, how); err != nil {
			return requestError(err.Error())
		}
		return nil
	}
	c, err := s.peer(peer)
	if err != nil {
		return err
	}
	return c.ChangePool(r.Context(), peer, name, how)
}

// Pools lists the pools of all peers.
func (c *Client) Pools(ctx context.Context) (all []inventory.Pool, err error) {
	err = c.call(ctx, http.MethodGet, "pools", &all)
	return all, err
}

// ChangePool adds a pool to a peer, or begins its removal.
func (c *Client) ChangePool(ctx context.Context, peer, name string, how PoolChange) error {
	return c.post(ctx, "pools/"+url.PathEscape(peer)+"/"+url.PathEscape(name), how, nil)
}
