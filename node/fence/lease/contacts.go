package lease

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// quietAnswer is what GET Path?term=N says: see [fence.Contacts.Quiet].
type quietAnswer struct {
	Quiet time.Duration `json:"quiet"`
}

// Inquire asks the voters with which a term began when earlier leaders may last have renewed a lease.
func (b *Broker) Inquire(ctx context.Context, grants *fence.Grants, began raftstore.Status) {
	grants.Inquire(ctx, began.Voters, func(ctx context.Context, voter string) (time.Duration, error) {
		if voter != b.cfg.Self {
			return b.askQuiet(ctx, voter, began.Term)
		}
		return b.quiet(began.Term)
	})
}

// quiet returns how long ago this peer last heard from an earlier leader.
func (b *Broker) quiet(term uint64) (time.Duration, error) {
	if err := b.cfg.Ready(); err != nil {
		return 0, err
	}
	if own := b.cfg.Raft.Status().Term; own < term {
		return 0, fmt.Errorf("this peer is in term %d", own)
	}
	return b.cfg.Contacts.Quiet(term), nil
}

func (b *Broker) askQuiet(ctx context.Context, voter string, term uint64) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	peer := peerhttp.At("https://"+voter, &http.Client{Transport: b.cfg.Remote.Transport(voter)}).Limit(1 << 10)
	var answer quietAnswer // a witness gives none
	err := peer.Call(ctx, http.MethodGet, fmt.Sprintf("%s?term=%d", Path, term), nil, &answer)
	return answer.Quiet, err
}

// answerQuiet answers a new leader.
func (b *Broker) answerQuiet(w http.ResponseWriter, r *http.Request) {
	term, err := strconv.ParseUint(r.URL.Query().Get("term"), 10, 64)
	if err != nil {
		http.Error(w, "term must be a number", http.StatusBadRequest)
		return
	}
	quiet, err := b.quiet(term)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(quietAnswer{Quiet: quiet}) // who does not get it asks again
}
