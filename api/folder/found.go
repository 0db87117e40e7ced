package folder

import (
	"context"
	"net/http"
	"time"

	v1 "k8s.io/api/core/v1"
)

// Found is a volume's data in a pool on one of the machine's disks, as that pool's table of contents describes it.
type Found struct {
	Dir  string `json:"dir"`  // of the pool
	Name string `json:"name"` // in its store

	// Namespace, Claim, Source, Path and File are those of the volume that it was. Path is "" without a live folder.
	Namespace string `json:"namespace"`
	Claim     string `json:"claim"`
	Source    string `json:"source,omitempty"`
	Path      string `json:"path,omitempty"`
	File      bool   `json:"file,omitempty"`

	// Copy: it is what a primary on another peer has sent. Changed is its [Span.Last]; zero: not measured.
	Copy    bool      `json:"copy,omitempty"`
	Changed time.Time `json:"changed,omitzero"`
	// Bound is the claim, as NAMESPACE/NAME, whose volume it is in this cluster; "": there is none.
	Bound string `json:"bound,omitempty"`
	// Refused says why it cannot be taken, and what would change that; "": it can. InUse: another peer has it.
	Refused string `json:"refused,omitempty"`
	InUse   bool   `json:"inUse,omitempty"`
	// Partial: it is refused because a release has moved some of it into its folder.
	Partial bool `json:"partial,omitempty"`
}

// Findings are what the machine's disks have.
type Findings struct {
	Data []Found `json:"data,omitempty"`
	// Unread has a sentence for each disk or pool that may have more.
	Unread []string `json:"unread,omitempty"`
}

// Find looks for pools on the machine's disks, and changes nothing. It leaves out data that this cluster has set aside.
// measured are the names of the data whose files are looked at, which takes time.
func (m Machine) Find(ctx context.Context, measured ...string) (f Findings, err error) {
	err = m.call(ctx, http.MethodPost, "/find", measured, &f)
	return f, err
}

// TakeRequest asks for found data to become the volume of a claim.
type TakeRequest struct {
	Dir   string                   `json:"dir"`
	Name  string                   `json:"name"`
	Claim v1.PersistentVolumeClaim `json:"claim"` // it is created, and so is its namespace
}

// Take adds the data's pool to the peer, and makes the claim without copying. It can be repeated.
func (m Machine) Take(ctx context.Context, q TakeRequest) error {
	return m.call(ctx, http.MethodPost, "/take", q, nil)
}
