package blobstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strconv"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/stall"
)

// Remote is a [Store] that another peer answers for with [Serve].
type Remote struct {
	Peer string
	Path string // of the route, escaped
	// Do sends a request to a peer.
	Do func(peer string, r *http.Request) (*http.Response, error)
}

var _ Store = Remote{}

// Put implements [Store].
func (s Remote) Put(ctx context.Context, name string, r io.Reader, _ int64) error {
	return closed(s.askAbout(ctx, http.MethodPut, name, reader{ctx, r}))
}

// Remove implements [Store].
func (s Remote) Remove(ctx context.Context, name string) error {
	return closed(s.askAbout(ctx, http.MethodDelete, name, nil))
}

// sized is a file whose size its sender has told.
type sized struct {
	io.ReadCloser
	size int64
}

// Get implements [Store].
func (s Remote) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	answer, err := s.askAbout(ctx, http.MethodGet, name, nil)
	if err != nil {
		return nil, err
	}
	return sized{answer.Body, max(0, answer.ContentLength)}, nil
}

// List implements [Store].
func (s Remote) List(ctx context.Context) (all []File, err error) {
	answer, err := s.ask(ctx, http.MethodGet, "", nil)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	err = json.NewDecoder(answer.Body).Decode(&all)
	return all, err
}

func (s Remote) askAbout(ctx context.Context, method, name string, body io.Reader) (*http.Response, error) {
	if err := valid(name); err != nil {
		return nil, err
	}
	answer, err := s.ask(ctx, method, "?name="+url.QueryEscape(name), body)
	if peerhttp.Status(err) == http.StatusGone {
		return nil, fmt.Errorf("%s on %s: %w", name, s.Peer, fs.ErrNotExist)
	}
	return answer, err
}

func (s Remote) ask(ctx context.Context, method, query string, body io.Reader) (*http.Response, error) {
	answer, err := stall.Request(ctx, stallTime, func(ctx context.Context) (*http.Response, error) {
		if body != nil {
			body = stall.Reader(ctx, body)
		}
		return peerhttp.Named(s.Peer, s.Do).Open(ctx, method, s.Path+query, body)
	})
	if err != nil {
		return nil, fmt.Errorf("on %s: %w", s.Peer, peerhttp.Plain(err))
	}
	return answer, nil
}

func closed(answer *http.Response, err error) error {
	if err != nil {
		return err
	}
	return answer.Body.Close()
}

// Serve answers the request of a [Remote] from a store. The caller has authorized it.
func Serve(store Store, w http.ResponseWriter, r *http.Request) {
	var err error
	switch ctx, name := r.Context(), r.URL.Query().Get("name"); {
	case r.Method == http.MethodPut:
		err = store.Put(ctx, name, r.Body, 0)
	case r.Method == http.MethodDelete:
		err = store.Remove(ctx, name)
	case name != "":
		err = Send(ctx, store, name, w)
	default:
		var all []File
		if all, err = store.List(ctx); err == nil {
			if spare, err := Spare(ctx, store); err == nil { // else it is not known
				w.Header().Set(spareHeader, strconv.FormatInt(spare, 10))
			}
			err = json.NewEncoder(w).Encode(all)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		http.Error(w, err.Error(), http.StatusGone) // 404 is the answer of a version without the route
	} else if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// Send answers with a file, or returns why it cannot be opened. If reading it fails later, the connection is aborted,
// so that nobody takes a part for the whole.
func Send(ctx context.Context, store Store, name string, w http.ResponseWriter) error {
	file, err := store.Get(ctx, name)
	if err != nil {
		return err
	}
	defer file.Close()
	Uncache(file) // the receiver may be looking for damage
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	if size := Size(file); size > 0 {
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	}
	if _, err := io.Copy(w, file); err != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}
