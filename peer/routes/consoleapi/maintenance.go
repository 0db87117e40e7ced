package consoleapi

import (
	"context"
	"fmt"
	"net/http"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
	"github.com/rundigitalplatform/rookery/peer/routes/removal"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// Maintenance has the routes for machines: drain, rebalance, and what the removal of a peer would do. Drains and moves
// are handed to the leader in objects, so they outlast the request and this peer.
type Maintenance struct {
	as      *caller.Caller
	volumes func(context.Context) ([]inventory.Volume, error)
}

// NewMaintenance returns the routes. volumes lists all volumes with their copies; only administrators get to see them.
func NewMaintenance(as *caller.Caller, volumes func(context.Context) ([]inventory.Volume, error)) *Maintenance {
	return &Maintenance{as, volumes}
}

// Register adds the routes to mux.
func (m *Maintenance) Register(mux *http.ServeMux) {
	mux.Handle("GET /rookery/v1/nodes/{name}/drain", m.handle(m.showDrain))
	mux.Handle("POST /rookery/v1/nodes/{name}/drain", m.handle(m.beginDrain))
	mux.Handle("GET /rookery/v1/rebalance", m.handle(showRebalance))
	mux.Handle("POST /rookery/v1/rebalance", m.handle(beginRebalance))
	mux.Handle("DELETE /rookery/v1/rebalance/{id}", m.handle(cancelRebalance))
	mux.HandleFunc("GET /rookery/v1/peers/{name}/removal", m.showRemoval)
}

// handle gives an answer a client that is the user.
func (m *Maintenance) handle(answer func(*http.Request, kubernetes.Interface) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		config := m.as.Config(r)
		config.QPS = -1 // the server has its limits
		client, err := kubernetes.NewForConfig(config)
		if err != nil {
			reply.JSON(w, nil, fmt.Errorf("make client: %w", err))
			return
		}
		value, err := answer(r, client)
		reply.JSON(w, value, err)
	}
}

// fate is what becomes of a volume when its peer is removed.
type fate struct {
	Name    string          `json:"name"`
	Claim   string          `json:"claim,omitempty"`
	Fate    string          `json:"fate"`
	Copy    *inventory.Copy `json:"copy,omitempty"`
	AtRisk  bool            `json:"atRisk"`
	Warning string          `json:"warning,omitempty"`
}

func (m *Maintenance) showRemoval(w http.ResponseWriter, r *http.Request) {
	peer, fates := r.PathValue("name"), []fate{}
	all, err := m.volumes(r.Context())
	for _, v := range removal.On(all, peer) {
		f := fate{Name: v.Name, Claim: v.Claim, Fate: v.Fate.String(), Copy: v.Copy, AtRisk: v.AtRisk()}
		if v.Unfenced {
			f.Warning = inventory.NoLease(peer)
		}
		fates = append(fates, f)
	}
	reply.JSON(w, fates, err)
}
