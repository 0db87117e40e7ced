package mounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// longPoll is how long fileops.Wait lasts at most.
const longPoll = time.Minute

var errMoved = errors.New("the volume has just moved: try again")

// File carries out a request on the volume's primary, with this peer's rights. Only Get, List, Archive and Index
// have content, which the caller closes.
func (s *Server) File(ctx context.Context, r fileops.Request) (_ fileops.File, content io.ReadCloser, _ error) {
	return s.file(ctx, r, true)
}

func (s *Server) file(ctx context.Context, r fileops.Request, forward bool) (f fileops.File, _ io.ReadCloser, _ error) {
	if err := checkPath(r.Path); err != nil {
		return f, nil, err
	} else if r.Kept != "" {
		return s.keptFile(ctx, r)
	}
	find, open := s.findClaim, s.openClaim
	if r.Snapshot {
		find, open = s.findSnapshot, s.openSnapshot
	}
	pv, err := find(ctx, r.Namespace, r.Name)
	switch {
	case err != nil:
	case r.Snapshot && !hasContent(r.Op) && r.Op != fileops.Summary:
		err = reply.BadRequest("a snapshot's files can only be listed and read")
	case !r.Snapshot && r.Op == fileops.Archive:
		err = reply.BadRequest("only the files of a snapshot are archived here: use `rookery volumes export`")
	case volume.Home(pv) != s.cfg.Self && forward:
		return s.ask(ctx, s.homeOf(pv, r), r)
	case volume.Home(pv) != s.cfg.Self:
		err = errMoved
	case hasContent(r.Op):
		return s.read(ctx, pv, r, open)
	case r.Op == fileops.Stat || r.Op == fileops.Wait:
		f, err = s.stat(ctx, pv, r)
	case r.Op == fileops.Summary:
		f, err = s.summary(ctx, pv, r, open)
	case r.Op == fileops.Restore:
		f, err = s.restore(ctx, pv, r)
	default:
		f, err = s.write(ctx, pv, r)
	}
	return f, nil, err
}

func checkPath(path string) error {
	if path != "" && !fs.ValidPath(path) {
		return reply.BadRequest("%q is not a path in a volume: write it like conf/app.ini", path)
	}
	return nil
}

func hasContent(op fileops.Op) bool { return op == fileops.Get || op == fileops.List || isStream(op) }

// isStream tells an operation whose content has no size in advance.
func isStream(op fileops.Op) bool { return op == fileops.Archive || op == fileops.Index }

// moved asks only the cache.
func (s *Server) moved(pv *v1.PersistentVolume) bool {
	now, err := s.cfg.Volumes.Get(pv.Name)
	return err != nil || volume.Home(now) != volume.Home(pv)
}

// stat waits without a grant, so it writes nothing and holds nothing up.
func (s *Server) stat(ctx context.Context, pv *v1.PersistentVolume, r fileops.Request) (f fileops.File, _ error) {
	if err := s.yields(pv); err != nil {
		return f, err
	}
	store, err := s.cfg.Files.Store(pv)
	if err != nil {
		return f, err
	}
	dir, err := store.Path(volume.Name(pv))
	if errors.Is(err, volume.ErrMissing) { // a volume that has moved here stays a snapshot until it is first opened
		g, failed := s.acquire(ctx, pv, s.openClaim)
		dir, err = g.dir, errors.Join(failed, g.release())
	}
	if err != nil {
		return f, err
	}
	ctx, cancel := context.WithTimeout(ctx, longPoll)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	for !s.moved(pv) {
		f, err = fileops.Describe(dir, r.Path)
		if err != nil || r.Op == fileops.Stat || f.ETag != r.IfNoneMatch || !backoff.Sleep(ctx, time.Second) {
			return f, err
		}
	}
	return f, errMoved
}

// acquire returns a grant that [Server.Run] waits for. It is to be released after an error too.
func (s *Server) acquire(ctx context.Context, pv *v1.PersistentVolume, open opener) (*grant, error) {
	s.sessions.RLock()
	g := &grant{undo: []func() error{func() error { s.sessions.RUnlock(); return nil }}}
	if s.life.Err() != nil {
		return g, lifecycle.ErrLeaving
	}
	return g, open(ctx, pv, g)
}

func (s *Server) read(ctx context.Context, pv *v1.PersistentVolume, r fileops.Request, open opener) (
	f fileops.File, content io.ReadCloser, _ error) {
	g, err := s.acquire(ctx, pv, open)
	switch {
	case err != nil:
	case r.Op == fileops.Archive:
		f, content, err = pack(ctx, g.dir, r.Path)
	case r.Op == fileops.Index:
		content = stream(func(w io.Writer) error { return fileops.WriteIndex(ctx, w, g.dir, r.Path) })
	default:
		f, content, err = fileops.Read(g.dir, r)
	}
	if err != nil {
		return f, nil, errors.Join(err, g.release())
	}
	g.undo = append(g.undo, content.Close)
	return f, g.lend(s.life, content), nil
}

// lend releases the grant when the result is closed, or as soon as it is in the way, however slow its reader is.
func (g *grant) lend(ctx context.Context, content io.Reader) io.ReadCloser {
	ctx, end := context.WithCancelCause(ctx)
	out, in := io.Pipe()
	released := make(chan error, 1)
	go func() {
		_, err := io.Copy(in, fencedReader{content, g})
		in.CloseWithError(err)
		end(nil)
		released <- g.release()
	}()
	go func() {
		for backoff.Sleep(ctx, look) {
			if err := cmp.Or(g.fenced(), g.yields()); err != nil {
				end(err)
			}
		}
		in.CloseWithError(context.Cause(ctx))
	}()
	return closer{out, sync.OnceValue(func() error { end(nil); return <-released })}
}

type closer struct {
	io.Reader
	close func() error
}

func (c closer) Close() error { return c.close() }

// fencedReader fails once another peer may have the volume.
type fencedReader struct {
	from  io.Reader
	grant *grant
}

func (r fencedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if err := r.grant.fenced(); err != nil {
		return 0, err
	}
	return n, err
}

// admit refuses a large upload that cannot succeed before any of it is received.
func (s *Server) admit(ctx context.Context, pv *v1.PersistentVolume, r fileops.Request) error {
	if r.Size <= 1<<20 { // it is here sooner than the volume is opened
		return nil
	}
	g, err := s.acquire(ctx, pv, s.openClaim)
	dir, room := g.dir, int64(0)
	if err == nil && volume.Kind(pv) == volume.KindReplicated {
		if dir, err = s.cfg.Copier.StoreDir(volume.Name(pv)); err == nil { // a journal's mount hides the quota
			room, err = s.cfg.Room(volume.Name(pv), r.Size)
		}
	}
	if err == nil {
		err = fileops.Admit(dir, r, room)
	}
	return errors.Join(err, g.release())
}

// write holds the grant and the gate only when it has the whole body. From then on only the lease's end stops it.
func (s *Server) write(ctx context.Context, pv *v1.PersistentVolume, r fileops.Request) (f fileops.File, err error) {
	if r.Op == fileops.Put {
		if err := s.admit(ctx, pv, r); err != nil {
			return f, err
		}
		spool, err := os.CreateTemp(s.cfg.Spool, ".upload-")
		if err != nil {
			return f, err
		}
		defer spool.Close()
		if err := cmp.Or(os.Remove(spool.Name()), receive(spool, r)); err != nil {
			return f, fmt.Errorf("receive the file on %s: %w", s.cfg.Self, err)
		}
		r.Body = io.NewSectionReader(spool, 0, r.Size)
	}
	name := volume.Name(pv)
	done, err := s.exclude(ctx, name)
	if err != nil {
		return f, err
	}
	defer done()
	g, err := s.acquire(ctx, pv, s.openClaim)
	defer func() { err = errors.Join(err, g.release()) }()
	if err != nil {
		return f, err
	}
	if err := g.awaitPeers(ctx); err != nil {
		return f, err
	}
	if err := s.enter(ctx, name); err != nil {
		return f, err
	}
	defer s.add(name, traffic{changes: -1})
	if err := g.fenced(); err != nil {
		return f, err
	}
	r.Body = fencedReader{r.Body, g}
	f, err = fileops.Write(g.dir, r)
	return f, cmp.Or(err, g.fenced())
}

// exclude waits until no other single file of a volume is being changed, and keeps it so until done is called.
func (s *Server) exclude(ctx context.Context, name string) (done func(), _ error) {
	for _, busy := s.writing.Swap(name, true); busy; _, busy = s.writing.Swap(name, true) {
		if !backoff.Sleep(ctx, look) {
			return nil, ctx.Err()
		}
	}
	return func() { s.writing.Delete(name) }, nil
}

// receive always leaves as much free as the file has: the cluster's state may be on the same disk.
func receive(spool *os.File, r fileops.Request) error {
	const step = 16 << 20
	for left := r.Size; left > 0; left -= step {
		var disk unix.Statfs_t
		if err := unix.Fstatfs(int(spool.Fd()), &disk); err != nil {
			return err
		}
		if int64(disk.Bavail)*int64(disk.Bsize)-left < r.Size {
			return reply.Errorf(http.StatusInsufficientStorage,
				"its disk needs twice the file's size free: make room, or use `rookery volumes mount`")
		}
		if _, err := io.CopyN(spool, r.Body, min(left, step)); err != nil {
			return err
		}
	}
	return nil
}
