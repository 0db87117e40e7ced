package mounts

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
)

// remote is another peer that has the files of a request.
type remote struct {
	peer  string
	route []string
	has   string       // what it has, for messages
	gone  func() error // why its answer is no longer waited for: a dead peer closes no connection
}

// homeOf is the primary of a volume, or the holder of a snapshot.
func (s *Server) homeOf(pv *v1.PersistentVolume, r fileops.Request) remote {
	return remote{volume.Home(pv), []string{"rookery/v1/files", r.Namespace, r.Name}, "the volume", func() error {
		if !r.Snapshot && s.moved(pv) {
			return errMoved
		}
		return nil
	}}
}

// ask sends a request to another peer.
func (s *Server) ask(ctx context.Context, to remote, r fileops.Request) (f fileops.File, _ io.ReadCloser, _ error) {
	ctx, end := context.WithCancelCause(ctx)
	go func() {
		for backoff.Sleep(ctx, time.Second) {
			if err := to.gone(); err != nil {
				end(err)
			}
		}
	}()
	resp, err := s.send(ctx, to, r)
	if err != nil {
		end(nil)
		return f, nil, reply.Errorf(http.StatusBadGateway, "%s is on %s, which cannot be reached: %w", to.has, to.peer, err)
	}
	content := closer{resp.Body, func() error { defer end(nil); return resp.Body.Close() }}
	var refusal struct{ Error string }
	switch code := resp.StatusCode; {
	case code == http.StatusOK:
		if err = json.Unmarshal([]byte(resp.Header.Get(fileHeader)), &f); err == nil && hasContent(r.Op) {
			return f, content, nil
		}
	case code == http.StatusPreconditionFailed:
		err = fileops.ErrChanged
	case json.NewDecoder(content).Decode(&refusal) == nil:
		err = reply.Errorf(code, "%s", refusal.Error)
	default:
		err = reply.Errorf(http.StatusBadGateway, "%s is on %s, which answers %s: see its log", to.has, to.peer, resp.Status)
	}
	return f, nil, cmp.Or(err, content.Close())
}

func (s *Server) send(ctx context.Context, to remote, r fileops.Request) (*http.Response, error) {
	base, transport, err := s.cfg.Endpoint(ctx, to.peer)
	if err != nil {
		return nil, err
	}
	query := url.Values{"op": {string(r.Op)}, "path": {r.Path}, "after": {r.After}, "from": {r.From}}
	if r.Snapshot {
		query.Set("snapshot", "")
	}
	address := base.JoinPath(to.route...).String() + "?" + query.Encode()
	req, err := http.NewRequestWithContext(ctx, methodOf(r.Op), address, nil)
	if err != nil {
		return nil, err
	}
	meta, err := json.Marshal(r.Meta)
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"If-Match": {r.IfMatch}, "If-None-Match": {r.IfNoneMatch}, fileHeader: {string(meta)}}
	if r.Op == fileops.Put && r.Size > 0 {
		req.Body, req.ContentLength = io.NopCloser(r.Body), r.Size
		req.Header.Set("Expect", "100-continue") // else an early refusal is lost in a reset of the connection
	}
	return transport.RoundTrip(req)
}
