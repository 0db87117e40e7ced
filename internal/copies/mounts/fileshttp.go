package mounts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
	authorizationv1 "k8s.io/api/authorization/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/backoff"
	"github.com/rundigitalplatform/rookery/internal/apiserver/reply"
	"github.com/rundigitalplatform/rookery/internal/leaf/printable"
	"github.com/rundigitalplatform/rookery/internal/objects/folder"
	"github.com/rundigitalplatform/rookery/internal/volume/fileops"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/beneath"
)

// fileHeader has JSON: the fileops.Meta of a peer's Put, and the fileops.File of every reply.
const fileHeader = "Rookery-File"

// Register adds the routes for single files: that of users, and that by which peers reach the primary.
// allowed returns nil if the sender of a request has a right.
func (s *Server) Register(mux *http.ServeMux, allowed func(*http.Request, authorizationv1.ResourceAttributes) error) {
	ofPeer := func(w http.ResponseWriter, r *http.Request) { s.serveFile(w, r, false) }
	mux.HandleFunc("GET /rookery/v1/files/{namespace}/{name}", ofPeer)
	mux.HandleFunc("PUT /rookery/v1/files/{namespace}/{name}", ofPeer)
	mux.HandleFunc("POST /rookery/v1/files/{namespace}/{name}", ofPeer)
	mux.HandleFunc("DELETE /rookery/v1/files/{namespace}/{name}", ofPeer)
	mux.HandleFunc("/rookery/v1/namespaces/{namespace}/files/{name}", func(w http.ResponseWriter, r *http.Request) {
		for _, right := range rightsFor(r.URL.Query()) {
			right.Namespace = r.PathValue("namespace")
			if err := allowed(r, right); err != nil {
				reply.JSON(w, nil, err)
				return
			}
		}
		s.serveFile(w, r, true)
	})
}

// rightsFor returns those that get at the files anyway: by a pod that mounts the claim, or a claim made from the snapshot.
// A restore also sets owners and modes, so it takes the rights for restoring all of the claim, and for its snapshot.
func rightsFor(query url.Values) []authorizationv1.ResourceAttributes {
	all := []authorizationv1.ResourceAttributes{
		{Verb: "create", Resource: "pods"}, {Verb: "create", Resource: "persistentvolumeclaims"},
		{Verb: "list", Resource: "persistentvolumeclaims"},
		{Verb: "update", Resource: "persistentvolumeclaims"}, {Verb: "delete", Resource: "pods"},
		{Verb: "create", Group: "snapshot.storage.k8s.io", Resource: "volumesnapshots"},
	}
	switch op := fileops.Op(query.Get("op")); {
	case op == fileops.Restore:
		return all
	case op == fileops.Versions: // as for the list of restore points
		return all[:3]
	case query.Has("snapshot"):
		return all[:2]
	}
	return all[:1]
}

// methodOf is "" for an unknown operation.
func methodOf(op fileops.Op) string {
	return map[fileops.Op]string{
		fileops.Stat: "GET", fileops.Wait: "GET", fileops.List: "GET", fileops.Get: "GET",
		fileops.Put: "PUT", fileops.Chown: "POST", fileops.Mkdir: "POST", fileops.Delete: "DELETE",
		fileops.Summary: "GET", fileops.Versions: "GET", fileops.Archive: "GET", fileops.Restore: "POST",
	}[op]
}

func parse(r *http.Request, ofUser bool) (fileops.Request, error) {
	query := r.URL.Query()
	usual := map[string]fileops.Op{"GET": fileops.Get, "PUT": fileops.Put, "POST": fileops.Mkdir, "DELETE": fileops.Delete}
	req := fileops.Request{
		Op: cmp.Or(fileops.Op(query.Get("op")), usual[r.Method]), Path: query.Get("path"), After: query.Get("after"),
		Namespace: r.PathValue("namespace"), Name: r.PathValue("name"), Snapshot: query.Has("snapshot"), From: query.Get("from"),
		IfMatch: r.Header.Get("If-Match"), IfNoneMatch: r.Header.Get("If-None-Match"), Body: r.Body, Size: r.ContentLength,
	}
	switch meta := r.Header.Get(fileHeader); {
	case methodOf(req.Op) != r.Method:
		return req, reply.BadRequest("this route takes PUT, DELETE, POST with op=restore or none, " +
			"and GET with op=list, stat, wait, summary, versions, archive or none")
	case req.Op == fileops.Put && req.Size < 0:
		return req, reply.Errorf(http.StatusLengthRequired, "send the file's size as Content-Length")
	case meta != "" && !ofUser:
		err := json.Unmarshal([]byte(meta), &req.Meta)
		return req, err
	}
	return req, nil
}

// checkWritable refuses a user's change while the claim's folder has the current data: the next attach would find both
// sides changed, and move the folder's files aside.
func (s *Server) checkWritable(ctx context.Context, r fileops.Request) error {
	if r.Snapshot || methodOf(r.Op) == http.MethodGet {
		return nil
	}
	claim, err := s.cfg.Client.CoreV1().PersistentVolumeClaims(r.Namespace).Get(ctx, r.Name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if f := folder.StatusOf(claim); f.State == folder.Released || f.State == folder.Importing {
		return reply.Errorf(http.StatusConflict, "%s:%s has the current data, and this volume is only a copy: "+
			"make the change there, or run `rookery compose up -d` first", f.Peer, f.Path)
	}
	return nil
}

func (s *Server) serveFile(w http.ResponseWriter, r *http.Request, ofUser bool) {
	req, err := parse(r, ofUser)
	if err == nil && ofUser {
		err = s.checkWritable(r.Context(), req)
	}
	if err != nil {
		reply.JSON(w, nil, err)
		return
	}
	if req.Op == fileops.Versions {
		history, err := s.history(r.Context(), req)
		reply.JSON(w, history, withStatus(req.Path, err))
		return
	}
	f, content, err := s.file(r.Context(), req, ofUser)
	if err != nil {
		reply.JSON(w, nil, withStatus(req.Path, err))
		return
	}
	described, _ := json.Marshal(f) // its time is in JSON's range
	h := w.Header()
	h.Set(fileHeader, string(described))
	if h.Set("ETag", f.ETag); content == nil {
		reply.JSON(w, f, nil)
		return
	}
	if h.Set("Content-Type", "application/json"); req.Op != fileops.List { // a pod's file must not run in this origin
		h.Set("Content-Type", "application/octet-stream")
		h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": path.Base(req.Path)}))
	}
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	if req.Op != fileops.Archive {
		h.Set("Content-Length", strconv.FormatInt(f.Size, 10))
	}
	_, failed := io.Copy(w, content)
	if err := content.Close(); err != nil {
		s.cfg.Log.Warn("cannot release a volume after a download", "namespace", req.Namespace, "name", req.Name, "err", err)
	}
	if failed != nil && req.Op == fileops.Archive { // of all others the client sees a failure by the length
		panic(http.ErrAbortHandler)
	}
}

// withStatus gives the errors of files their HTTP status.
func withStatus(name string, err error) error {
	for code, kinds := range map[int][]error{
		http.StatusNotFound:            {unix.ENOENT},
		http.StatusConflict:            {unix.EEXIST, unix.ENOTEMPTY, unix.ENOTDIR, unix.ELOOP, fileops.ErrIrregular},
		http.StatusBadRequest:          {unix.EINVAL, unix.ENAMETOOLONG, beneath.ErrName, errForeign},
		http.StatusPreconditionFailed:  {fileops.ErrChanged},
		http.StatusInsufficientStorage: {unix.ENOSPC, unix.EDQUOT},
		http.StatusServiceUnavailable:  {errMoved, errLease},
	} {
		for _, kind := range kinds {
			if errors.Is(err, kind) {
				return reply.Errorf(code, "%s: %w", cmp.Or(printable.Line(name), "the volume"), err)
			}
		}
	}
	return err
}

// ask sends a request to the primary. It gives up when the volume has another one: a dead peer closes no connection.
func (s *Server) ask(ctx context.Context, pv *v1.PersistentVolume, r fileops.Request) (
	f fileops.File, _ io.ReadCloser, _ error) {
	ctx, end := context.WithCancelCause(ctx)
	go func() {
		for !r.Snapshot && backoff.Sleep(ctx, time.Second) {
			if s.moved(pv) {
				end(errMoved)
			}
		}
	}()
	peer := volume.Home(pv)
	resp, err := s.send(ctx, peer, r)
	if err != nil {
		end(nil)
		return f, nil, reply.Errorf(http.StatusBadGateway, "the volume is on %s, which cannot be reached: %w", peer, err)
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
		err = reply.Errorf(http.StatusBadGateway,
			"the volume is on %s, which answers %s: upgrade it if it runs an earlier version", peer, resp.Status)
	}
	return f, nil, cmp.Or(err, content.Close())
}

func (s *Server) send(ctx context.Context, peer string, r fileops.Request) (*http.Response, error) {
	base, transport, err := s.cfg.Endpoint(ctx, peer)
	if err != nil {
		return nil, err
	}
	query := url.Values{"op": {string(r.Op)}, "path": {r.Path}, "after": {r.After}, "from": {r.From}}
	if r.Snapshot {
		query.Set("snapshot", "")
	}
	to := base.JoinPath("rookery/v1/files", r.Namespace, r.Name).String() + "?" + query.Encode()
	req, err := http.NewRequestWithContext(ctx, methodOf(r.Op), to, nil)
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
