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
	"strings"

	"golang.org/x/sys/unix"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
)

// fileHeader has JSON: the fileops.Meta of a peer's Put, and the fileops.File of every reply.
const fileHeader = "Rookery-File"

// Access says what the sender of a request may do.
type Access struct {
	// Allowed returns nil if the sender has a right.
	Allowed func(*http.Request, authorizationv1.ResourceAttributes) error
	// IsAdmin tells an administrator, who alone gets at kept data: it may be from before the sender had any right.
	IsAdmin func(*http.Request) bool
}

// sender is who has sent a request.
type sender int

const (
	fromPeer sender = iota
	fromUser
	fromAdmin
)

// Register adds the routes for single files: that of users, and those by which peers reach the one that has the files.
func (s *Server) Register(mux *http.ServeMux, access Access) {
	ofPeer := func(w http.ResponseWriter, r *http.Request) { s.serveFile(w, r, fromPeer) }
	mux.HandleFunc("GET /rookery/v1/kept-files/{name}", s.serveKept)
	mux.HandleFunc("GET /rookery/v1/files/{namespace}/{name}", ofPeer)
	mux.HandleFunc("PUT /rookery/v1/files/{namespace}/{name}", ofPeer)
	mux.HandleFunc("POST /rookery/v1/files/{namespace}/{name}", ofPeer)
	mux.HandleFunc("DELETE /rookery/v1/files/{namespace}/{name}", ofPeer)
	mux.HandleFunc("/rookery/v1/namespaces/{namespace}/files/{name}", func(w http.ResponseWriter, r *http.Request) {
		for _, right := range rightsFor(r.URL.Query()) {
			right.Namespace = r.PathValue("namespace")
			if err := access.Allowed(r, right); err != nil {
				reply.JSON(w, nil, err)
				return
			}
		}
		switch query := r.URL.Query(); {
		case access.IsAdmin(r):
			s.serveFile(w, r, fromAdmin)
		case query.Has("kept") || strings.HasPrefix(query.Get("from"), fileops.KeptPrefix):
			reply.JSON(w, nil, reply.Errorf(http.StatusForbidden, "only an administrator may read or restore files of kept data"))
		default:
			s.serveFile(w, r, fromUser)
		}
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
		fileops.Index: "GET", fileops.Diff: "GET",
	}[op]
}

func parse(r *http.Request, ofUser bool) (fileops.Request, error) {
	query := r.URL.Query()
	usual := map[string]fileops.Op{"GET": fileops.Get, "PUT": fileops.Put, "POST": fileops.Mkdir, "DELETE": fileops.Delete}
	req := fileops.Request{
		Op: cmp.Or(fileops.Op(query.Get("op")), usual[r.Method]), Path: query.Get("path"), After: query.Get("after"),
		Namespace: r.PathValue("namespace"), Name: r.PathValue("name"), Snapshot: query.Has("snapshot"), From: query.Get("from"),
		Kept:    query.Get("kept"),
		IfMatch: r.Header.Get("If-Match"), IfNoneMatch: r.Header.Get("If-None-Match"), Body: r.Body, Size: r.ContentLength,
	}
	switch meta := r.Header.Get(fileHeader); {
	case methodOf(req.Op) != r.Method:
		return req, reply.BadRequest("this route takes PUT, DELETE, POST with op=restore or none, " +
			"and GET with op=list, stat, wait, summary, versions, diff, archive or none")
	case query.Has("kept") && (req.Kept == "" || req.Snapshot):
		return req, reply.BadRequest("kept takes the ID of kept data, and does not go with snapshot")
	case req.Kept != "" && r.Method != http.MethodGet:
		return req, errKeptReadOnly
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

func (s *Server) serveFile(w http.ResponseWriter, r *http.Request, by sender) {
	ofUser := by != fromPeer
	req, err := parse(r, ofUser)
	if err == nil && ofUser {
		err = s.checkWritable(r.Context(), req)
	}
	if err != nil {
		reply.JSON(w, nil, err)
		return
	}
	switch req.Op {
	case fileops.Versions:
		history, err := s.history(r.Context(), req, by == fromAdmin)
		reply.JSON(w, history, withStatus(req.Path, err))
	case fileops.Diff:
		difference, err := s.diff(r.Context(), req)
		reply.JSON(w, difference, withStatus(req.Path, err))
	default:
		f, content, err := s.file(r.Context(), req, ofUser)
		s.respond(w, req, f, content, err)
	}
}

// respond sends the outcome of a request, and closes its content.
func (s *Server) respond(w http.ResponseWriter, req fileops.Request, f fileops.File, content io.ReadCloser, err error) {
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
	if !isStream(req.Op) {
		h.Set("Content-Length", strconv.FormatInt(f.Size, 10))
	}
	_, failed := io.Copy(w, content)
	if err := content.Close(); err != nil {
		s.cfg.Log.Warn("cannot release a volume after a download", "namespace", req.Namespace, "name", req.Name, "err", err)
	}
	if failed != nil && isStream(req.Op) { // of all others the client sees a failure by the length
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
