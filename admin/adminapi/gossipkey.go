package adminapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/gossipkey"
)

func (s *Server) handleGossipKey(mux *http.ServeMux) {
	mux.HandleFunc("GET "+adminwire.Prefix+"rotations/gossip", func(w http.ResponseWriter, _ *http.Request) {
		progress, err := s.Gossip.Progress()
		s.reply(w, progress, err)
	})
	mux.HandleFunc("POST "+adminwire.Prefix+"rotations/gossip", func(w http.ResponseWriter, r *http.Request) {
		s.reply(w, struct{}{}, s.Gossip.Rotate(r.Context()))
	})
}

// RotateGossipKey exchanges the gossip key for a new one, unless that goes on already. It returns when the peer has
// recorded the first step; see [Client.GossipKey].
func (c *Client) RotateGossipKey(ctx context.Context) error {
	return c.call(ctx, http.MethodPost, "rotations/gossip", nil)
}

// GossipKey tells how far its rotation is.
func (c *Client) GossipKey(ctx context.Context) (p gossipkey.Progress, err error) {
	err = c.call(ctx, http.MethodGet, "rotations/gossip", &p)
	return p, err
}
