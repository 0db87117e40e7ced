package admin

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// KeptData is the data that belongs to no volume.
type KeptData struct {
	Items []Kept `json:"items"`
	// Unasked are the peers that may have more, with why they do not say.
	Unasked map[string]string `json:"unasked,omitempty"`
}

// Kept is the data of one volume that is kept.
type Kept struct {
	ID     string    `json:"id"` // the same for volumes that were kept together
	Claim  string    `json:"claim"`
	Reason string    `json:"reason"` // "deleted", "diverged", "replaced", "retained" or "orphaned"
	Peers  []string  `json:"peers"`  // that have it, the one with the newest first
	Bytes  int64     `json:"bytes"`  // that it takes; 0: that is not known
	Since  time.Time `json:"since"`
	// At is when it was last written to, as far as its snapshot tells; null: it has none.
	At *time.Time `json:"at,omitempty"`
	// Left is for how long it is kept still; negative: until a person deletes it.
	Left time.Duration `json:"left"`

	// What it takes to bring it back:
	Name     string `json:"name"`               // in the stores
	Snapshot string `json:"snapshot,omitempty"` // of the first peer, with all of it; "": there is none
	Kind     string `json:"kind"`               // "local", "replicated" or "snapshot"
	Size     int64  `json:"size"`               // of its volume
	Manifest string `json:"manifest,omitempty"` // of its claim, as JSON
}

// Promotion is what a volume that waits, and those that are used together with it, could go on with.
type Promotion struct {
	Peer     string           `json:"peer"` // that they wait for
	Away     bool             `json:"away"` // else it lives, without their files
	Removed  bool             `json:"removed"`
	Waits    string           `json:"waits,omitempty"` // why; "": they do not
	Unfenced bool             `json:"unfenced"`        // their pods may still run there
	Volumes  []PromotedVolume `json:"volumes"`
}

// PromotedVolume is a volume with the copies that living peers have, the newest first.
type PromotedVolume struct {
	Name   string       `json:"name"`
	Claim  string       `json:"claim"`
	Copies []VolumeCopy `json:"copies"`
}

func (s *Server) handleKept(mux *http.ServeMux) {
	mux.HandleFunc("GET "+Prefix+"kept", func(w http.ResponseWriter, r *http.Request) {
		all, err := s.Volumes.Kept(r.Context())
		s.reply(w, all, err)
	})
	mux.HandleFunc("DELETE "+Prefix+"kept/{id}", func(w http.ResponseWriter, r *http.Request) {
		s.reply(w, struct{}{}, s.Volumes.Discard(r.Context(), r.PathValue("id")))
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
