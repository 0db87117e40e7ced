package authorities

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/rotation"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

const (
	// Path is where a peer gets the keys of the cluster's CAs.
	Path = "/rookery/v1/authorities"
	// maxKeys bounds an answer, in bytes.
	maxKeys = 1 << 20
	// keysTime is what a request may take: a line to another site, and a slow disk.
	keysTime = 10 * time.Second
)

// ServeHTTP answers requests for [Path]. Only peers get here, and no witness.
func (k *Keeper) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name, err := k.cfg.Remote.Verify(r.TLS)
	var keys []byte
	if err == nil {
		keys, err = k.rotator.KeysFor(name)
	}
	if errors.Is(err, rotation.ErrNotBehind) {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	if err != nil {
		k.cfg.Log.Error("the keys of the cluster's CAs were not given to another peer", "err", err)
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	if _, err := w.Write(keys); err != nil {
		k.cfg.Log.Debug("the keys of the cluster's CAs were not read", "err", err)
	}
}

// fetch asks living peers until take is satisfied.
func (k *Keeper) fetch(ctx context.Context, take func([]byte) error) error {
	var all []error
	for _, m := range k.cfg.Gossip.Snapshot() {
		if m.Self || m.Witness || !m.State.Up() {
			continue
		}
		keys, err := k.keysOf(ctx, m.Name)
		if err == nil {
			err = take(keys)
		}
		if err == nil {
			return nil
		}
		all = append(all, fmt.Errorf("ask %s: %w", m.Name, err))
	}
	return errors.Join(append(all, errors.New("no reachable peer has the key of the cluster's new CA"))...)
}

func (k *Keeper) keysOf(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, keysTime)
	defer cancel()
	var data []byte
	err := peerhttp.Through(name, k.cfg.Remote.Endpoint).Limit(maxKeys).Call(ctx, http.MethodGet, Path, nil, &data)
	return data, err
}
