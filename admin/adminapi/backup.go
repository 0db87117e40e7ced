package adminapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/rundigitalplatform/rookery/admin/backup"
)

// backup sends a backup, which only TLS encrypts. It includes the keys of Secrets only on request, because the command
// of version 0.5.0 omits that request when it stores the file unencrypted.
func (s *Server) backup(w http.ResponseWriter, r *http.Request) {
	b, err := s.Backup(r.Context(), r.URL.Query().Has("keys"))
	if err != nil {
		s.reply(w, nil, err)
		return
	}
	if err := b.Write(w, nil); err != nil {
		s.Log.Debug("a backup was not read", "err", err)
		panic(http.ErrAbortHandler) // who asked must not take a part for the whole
	}
}

// readBlob answers with a part of an image, from whichever peer has it.
func (s *Server) readBlob(w http.ResponseWriter, r *http.Request) {
	size, err := strconv.ParseInt(r.URL.Query().Get("size"), 10, 64)
	if err != nil || s.Images.Open == nil {
		s.reply(w, nil, requestError("name a blob of a backup with its size in bytes"))
		return
	}
	out := &started{ResponseWriter: w}
	blob, err := s.Images.Open(r.Context(), backup.Blob{Digest: r.PathValue("digest"), Size: size}, r.URL.Query().Get("config") == "true")
	if err == nil {
		defer blob.Close()
		_, err = io.Copy(out, blob)
	}
	if err != nil && out.yes {
		s.Log.Warn("a part of an image was not sent to its end", "digest", r.PathValue("digest"), "err", err)
		panic(http.ErrAbortHandler)
	} else if err != nil {
		s.reply(w, nil, err)
	}
}

// Backup asks for the cluster's state and identity, and the keys of its Secrets. The blobs of its images can be read
// until ctx ends.
func (c *Client) Backup(ctx context.Context) (*backup.Backup, error) {
	resp, err := c.open(ctx, http.MethodGet, "backup?keys", nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := backup.Read(resp.Body, nil)
	if err != nil {
		return nil, err
	}
	b.Blobs = func(blob backup.Blob, config bool) (io.ReadCloser, error) {
		path := fmt.Sprintf("backup/blobs/%s?size=%d&config=%t", url.PathEscape(blob.Digest), blob.Size, config)
		resp, err := c.open(ctx, http.MethodGet, path, nil)
		if err != nil {
			return nil, err
		}
		return resp.Body, nil
	}
	return b, nil
}
