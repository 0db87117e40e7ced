package exchange

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

const (
	// Path is where a peer brings the keys of Secrets that it has, and gets all.
	Path = "/rookery/v1/keys"
	// maxKeys bounds them: each rotation adds one for some minutes.
	maxKeys = 1 << 20
	// keysTime is what an exchange may take: a line to another site, and a slow disk.
	keysTime = 10 * time.Second
)

// ServeHTTP takes the keys that another peer brings, and answers with all. The caller lets only peers get here.
func (e *Exchange) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxKeys))
	var keys []keyring.Key
	if err == nil {
		keys, err = keyring.Decode(data)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if err = e.cfg.Ring.Add(keys); err == nil {
		data, err = keyring.Encode(e.cfg.Ring.Keys())
	}
	if err != nil {
		e.cfg.Log.Error("keys of Secrets were not taken", "err", err)
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	if _, err := w.Write(data); err != nil {
		e.cfg.Log.Debug("keys of Secrets were not read", "err", err)
	}
}

// swap gives another peer the keys that it lacks, and takes those that this one lacks. They are on the disks of both
// when it returns.
func (e *Exchange) swap(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, keysTime)
	defer cancel()
	own, err := keyring.Encode(e.cfg.Ring.Keys())
	if err != nil {
		return err
	}
	var data []byte
	peer := peerhttp.Through(name, e.cfg.Remote.Endpoint).Limit(maxKeys)
	if err := peer.Call(ctx, http.MethodPost, Path, bytes.NewReader(own), &data); err != nil {
		return err
	}
	keys, err := keyring.Decode(data)
	if err != nil {
		return err
	}
	return e.cfg.Ring.Add(keys)
}
