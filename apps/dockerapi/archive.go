package dockerapi

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"

	docker "github.com/moby/moby/api/types/container"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/execwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// maxSaid bounds what is kept of a file tool's messages. The container decides what it prints.
const maxSaid = 16 << 10

// said is the beginning of a stream.
type said struct{ kept bytes.Buffer }

func (s *said) Write(p []byte) (int, error) {
	s.kept.Write(p[:min(len(p), maxSaid-s.kept.Len())])
	return len(p), nil
}

// errFalse is the negative answer of a file tool.
var errFalse = errors.New("the file tool has ended with 1")

// fileTool runs one of [carried.FileTools] in a container. input writes its standard input, unless it is nil.
func (s *server) fileTool(ctx context.Context, c *instance, input func(io.Writer) error, out io.Writer, words ...string) error {
	options := podoptions.Exec{Env: []string{"GOMAXPROCS=1"}}        // threads count towards pids_limit
	if uid, _ := c.user(); uid != 0 && podoptions.HasRoot(&c.Spec) { // as in Docker, a copy reaches all files
		options.User = "0"
	}
	spec := c.command(options.Command(append([]string{carried.FileTools}, words...)))
	spec.stdin = input != nil
	running, err := s.cluster.start(ctx, spec)
	if err != nil {
		return err
	}
	ctx, hangUp := context.WithCancelCause(ctx)
	defer hangUp(nil)
	written := make(chan struct{})
	go func() {
		defer close(written)
		if input == nil {
			return
		}
		if err := input(running); err != nil && !errors.Is(err, execwire.ErrUnread) {
			hangUp(fail(http.StatusBadRequest, "read the archive: %v", err))
		} else if err == nil && running.CloseInput() != nil {
			s.log.Debug("the file tool has ended before its input")
		}
	}()
	var stderr said
	code, err := waitFor(ctx, running, out, &stderr)
	switch <-written; {
	case err != nil || code == 0:
		return err
	case code == 1:
		return errFalse
	}
	return fmt.Errorf("container %s: %s", c.Name, cmp.Or(strings.TrimSpace(stderr.kept.String()), fmt.Sprint("the copy has ended with ", code)))
}

// user is that of the container's first process.
func (c *instance) user() (uid, gid int) {
	if user := c.Status.User; user != nil && user.Linux != nil {
		return int(user.Linux.UID), int(user.Linux.GID)
	}
	return 0, 0
}

// stat describes an absolute path. It follows a last symbolic link only if the path ends with / or /. .
func (s *server) stat(ctx context.Context, c *instance, file string) (stat docker.PathStat, _ error) {
	if err := s.checkEntry(ctx, c); err != nil {
		return stat, err
	}
	var out said
	switch err := s.fileTool(ctx, c, nil, &out, "stat", file); {
	case errors.Is(err, errFalse):
		return stat, fail(http.StatusNotFound, "Could not find the file %s in container %s", path.Clean(file), c.Name)
	case err != nil:
		return stat, err
	}
	return stat, json.Unmarshal(out.kept.Bytes(), &stat)
}

// pathOf is the path of a request, from the container's root.
func pathOf(r *http.Request) (string, error) {
	file := r.URL.Query().Get("path")
	if file == "" || strings.Contains(file, "\x00") {
		return "", fail(http.StatusBadRequest, "name a path in the container")
	}
	return "/" + strings.TrimLeft(file, "/"), nil
}

// getArchive answers HEAD with the description of a path, and GET also with its files.
func (s *server) getArchive(w http.ResponseWriter, r *http.Request, c *instance) error {
	file, err := pathOf(r)
	if err != nil {
		return err
	}
	stat, err := s.stat(r.Context(), c, file)
	if err != nil {
		return err
	}
	text, err := json.Marshal(stat)
	if w.Header().Set("X-Docker-Container-Path-Stat", base64.StdEncoding.EncodeToString(text)); err != nil || r.Method == http.MethodHead {
		return err
	}
	pack := func(to io.Writer, dir, name string) error {
		return s.fileTool(r.Context(), c, nil, to, "tar", "-cf", "-", "-C", dir, "--", name)
	}
	out := &lateAnswer{w: w, kind: "application/x-tar"}
	switch name := path.Base(file); {
	case name != "." && name != "/" && name != ".." && strings.HasSuffix(file, "/"):
		return pack(out, path.Dir(path.Clean(file)), name+"/.")
	case name != "." && name != "/" && name != "..":
		return pack(out, path.Dir(file), name)
	}
	// Only the contents are meant. Docker's client renames them by their first dot.
	packed, into := io.Pipe()
	defer packed.Close()
	go func() { into.CloseWithError(pack(into, file, ".")) }()
	return rewrite(out, packed, func(h *tar.Header) {
		if h.Name = "./" + strings.TrimPrefix(h.Name, "./"); h.Typeflag == tar.TypeLink {
			h.Linkname = "./" + h.Linkname
		}
	})
}

// lateAnswer begins an answer with its first byte, so that an error before that has its status and its words.
type lateAnswer struct {
	w    http.ResponseWriter
	kind string
}

func (a *lateAnswer) Write(p []byte) (int, error) {
	a.w.Header().Set("Content-Type", a.kind)
	return a.w.Write(p)
}

// putArchive unpacks the request in a directory. As in Docker, the files keep the archive's owners, or with copyUIDGID
// get the container's user.
func (s *server) putArchive(_ http.ResponseWriter, r *http.Request, c *instance) error {
	dir, err := pathOf(r)
	if err != nil {
		return err
	}
	if _, err := s.stat(r.Context(), c, dir+"/."); err != nil {
		return err
	}
	uid, gid := c.user()
	return s.fileTool(r.Context(), c, func(to io.Writer) error {
		files, err := plain(r.Body)
		if err != nil {
			return err
		} else if isTrue(r.URL.Query().Get("copyUIDGID")) {
			return rewrite(to, files, func(h *tar.Header) { h.Uid, h.Gid, h.Uname, h.Gname = uid, gid, "", "" })
		}
		_, err = io.Copy(to, files)
		return err
	}, io.Discard, "tar", "-xpf", "-", "-C", dir)
}

// plain undoes gzip, if an archive has that.
func plain(archive io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(archive)
	if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" { // an error recurs at the next read
		return gzip.NewReader(buffered)
	}
	return buffered, nil
}

// export sends all files of a container, but those of its mounts.
func (s *server) export(w http.ResponseWriter, r *http.Request, c *instance) error {
	if err := s.checkEntry(r.Context(), c); err != nil {
		return err
	}
	return s.fileTool(r.Context(), c, nil, &lateAnswer{w, "application/x-tar"}, "tar", "-cf", "-", "--one-file-system", "/")
}

// rewrite copies a tar archive with other headers. It ends the copy only if all of from could be read.
func rewrite(to io.Writer, from io.Reader, edit func(*tar.Header)) error {
	in, out := tar.NewReader(from), tar.NewWriter(to)
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			if _, err := io.Copy(io.Discard, from); err != nil {
				return err
			}
			return out.Close()
		} else if err != nil {
			return err
		}
		if edit(h); h.Typeflag == tar.TypeGNUSparse { // the reader fills its holes
			h.Typeflag = tar.TypeReg
		}
		h.Format = tar.FormatUnknown
		if err := out.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.Copy(out, in); err != nil {
			return err
		}
	}
}
