package adminapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// KeptData is the data that belongs to no volume.
type KeptData = inventory.KeptData

// Kept is the data of one volume that is kept.
type Kept = inventory.Kept

// Promotion is what a volume that waits, and those that are used together with it, could go on with.
type Promotion = inventory.Promotion

// PromotedVolume is a volume with the copies that living peers have, the newest first.
type PromotedVolume = inventory.PromotedVolume

func (s *Server) handleKept(mux *http.ServeMux) {
	mux.HandleFunc("GET "+Prefix+"kept", func(w http.ResponseWriter, r *http.Request) {
		all, err := s.Volumes.Kept(r.Context())
		s.reply(w, all, err)
	})
	mux.HandleFunc("DELETE "+Prefix+"kept/{id}", func(w http.ResponseWriter, r *http.Request) {
		s.reply(w, struct{}{}, s.Volumes.Discard(r.Context(), r.PathValue("id")))
	})
	mux.HandleFunc("POST "+Prefix+"scrub", func(w http.ResponseWriter, r *http.Request) {
		s.reply(w, s.Volumes.Scrub(r.Context()), nil)
	})
	mux.HandleFunc("GET "+Prefix+"promotions/{volume}", func(w http.ResponseWriter, r *http.Request) {
		costs, err := s.Volumes.Costs(r.Context(), r.PathValue("volume"))
		s.reply(w, costs, err)
	})
}

// Kept lists the data that belongs to no volume.
func (c *Client) Kept(ctx context.Context) (all KeptData, err error) {
	err = c.call(ctx, http.MethodGet, "kept", &all)
	return all, err
}

// Discard deletes kept data, on all peers that live.
func (c *Client) Discard(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, "kept/"+url.PathEscape(id), nil)
}

// Promotion tells what a PersistentVolume could go on with.
func (c *Client) Promotion(ctx context.Context, volume string) (costs Promotion, err error) {
	err = c.call(ctx, http.MethodGet, "promotions/"+url.PathEscape(volume), &costs)
	return costs, err
}
