package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func (s *Server) handleKept(mux *http.ServeMux) {
	mux.HandleFunc("GET "+adminwire.Prefix+"kept", func(w http.ResponseWriter, r *http.Request) {
		all, err := s.Volumes.Kept(r.Context())
		s.reply(w, all, err)
	})
	mux.HandleFunc("DELETE "+adminwire.Prefix+"kept/{id}", func(w http.ResponseWriter, r *http.Request) {
		s.reply(w, struct{}{}, s.Volumes.Discard(r.Context(), r.PathValue("id")))
	})
	mux.HandleFunc("POST "+adminwire.Prefix+"scrub", func(w http.ResponseWriter, r *http.Request) {
		s.reply(w, s.Volumes.Scrub(r.Context()), nil)
	})
	mux.HandleFunc("GET "+adminwire.Prefix+"promotions/{volume}", func(w http.ResponseWriter, r *http.Request) {
		costs, err := s.Volumes.Costs(r.Context(), r.PathValue("volume"))
		s.reply(w, costs, err)
	})
}

// Kept lists the data that belongs to no volume.
func (c *Client) Kept(ctx context.Context) (all inventory.KeptData, err error) {
	err = c.call(ctx, http.MethodGet, "kept", &all)
	return all, err
}

// Discard deletes kept data, on all peers that live.
func (c *Client) Discard(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, "kept/"+url.PathEscape(id), nil)
}

// Promotion tells what a PersistentVolume could go on with.
func (c *Client) Promotion(ctx context.Context, volume string) (costs inventory.Promotion, err error) {
	err = c.call(ctx, http.MethodGet, "promotions/"+url.PathEscape(volume), &costs)
	return costs, err
}
