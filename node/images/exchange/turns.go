package exchange

import (
	"bufio"
	"context"
	"errors"
	"hash/fnv"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"
)

// maxTurn is how long a peer waits for another one's pull before it pulls itself.
const maxTurn = 15 * time.Minute

// turns are the pulls that this peer keeps watch over: it tells who comes later when they have ended.
type turns struct {
	mu    sync.Mutex
	under map[string]chan struct{} // by key; closed at the end
}

// take is true for who is the first; it calls end. For the others it waits until that happens.
func (t *turns) take(ctx context.Context, key string) (first bool, end func()) {
	t.mu.Lock()
	ended, busy := t.under[key]
	if !busy {
		if t.under == nil {
			t.under = map[string]chan struct{}{}
		}
		ended = make(chan struct{})
		t.under[key] = ended
	}
	t.mu.Unlock()
	if !busy {
		return true, sync.OnceFunc(func() {
			t.mu.Lock()
			delete(t.under, key)
			t.mu.Unlock()
			close(ended)
		})
	}
	select {
	case <-ended:
	case <-ctx.Done():
	}
	return false, func() {}
}

// Turn implements [images.Sources]. All peers ask the same one, which any image has one of, so that no two are the
// first. If that one is gone, each pulls for itself.
func (x *Exchange) Turn(ctx context.Context, key string) (first bool, done func()) {
	ctx, cancel := context.WithTimeout(ctx, maxTurn)
	keeper := keeperOf(key, append(x.cfg.Peers(""), x.cfg.Name))
	if keeper == x.cfg.Name {
		first, end := x.turns.take(ctx, key)
		return first, func() { end(); cancel() }
	}
	resp, err := x.open(ctx, keeper, "turns?of="+url.QueryEscape(key))
	if err != nil {
		x.cfg.Logger.Debug("ask who else pulls an image", "peer", keeper, "image", key, "err", err)
		return true, cancel
	}
	line, err := bufio.NewReader(resp.Body).ReadString('\n')
	if err == nil && line == firstLine { // for as long as the connection is there
		return true, func() { cancel(); resp.Body.Close() }
	}
	resp.Body.Close()
	return err != nil, cancel
}

const firstLine, laterLine = "first\n", "later\n"

// serveTurn answers at once who is the first, and keeps the turn until the connection ends; others when it has ended.
func (x *Exchange) serveTurn(w http.ResponseWriter, r *http.Request) {
	first, end := x.turns.take(r.Context(), r.URL.Query().Get("of"))
	defer end()
	line := laterLine
	if first {
		line = firstLine
	}
	_, err := io.WriteString(w, line)
	if err = errors.Join(err, http.NewResponseController(w).Flush()); err != nil {
		x.cfg.Logger.Debug("answer was not read", "err", err)
		return
	}
	if first {
		<-r.Context().Done()
	}
}

// keeperOf is the peer that all agree on for a key, as far as they agree on who lives (highest random weight).
func keeperOf(key string, peers []string) (keeper string) {
	best := uint64(0)
	for _, peer := range peers {
		h := fnv.New64a()
		_, _ = io.WriteString(h, peer+"\x00"+key) // a hash takes all
		if weight := h.Sum64(); keeper == "" || weight > best || weight == best && peer > keeper {
			keeper, best = peer, weight
		}
	}
	return keeper
}
