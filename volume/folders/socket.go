package folders

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/reply"
)

// listen opens the socket of [folder.Machine], in a directory that only root can enter.
func (m *Manager) listen() (net.Listener, error) {
	machine := m.cfg.Machine
	if err := cmp.Or(os.MkdirAll(machine.RunDir(), 0o700), os.RemoveAll(machine.Socket())); err != nil {
		return nil, err
	}
	return net.Listen("unix", machine.Socket())
}

func (m *Manager) serve(ctx context.Context, listener net.Listener) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /folders", func(w http.ResponseWriter, _ *http.Request) { reply.JSON(w, m.list(), nil) })
	mux.HandleFunc("PUT /folders", func(w http.ResponseWriter, r *http.Request) {
		var e folder.Entry
		err := json.NewDecoder(r.Body).Decode(&e)
		if err == nil {
			err = m.register(ctx, e)
		}
		reply.JSON(w, e, err)
	})
	mux.HandleFunc("POST /compare", func(w http.ResponseWriter, r *http.Request) {
		var e folder.Entry
		difference, err := "", json.NewDecoder(r.Body).Decode(&e)
		if err == nil {
			difference, err = m.compare(r.Context(), e)
		}
		reply.JSON(w, difference, err)
	})
	mux.HandleFunc("POST /pool", func(w http.ResponseWriter, r *http.Request) {
		var q folder.PoolRequest
		pool, err := folder.Pool{}, json.NewDecoder(r.Body).Decode(&q)
		if err == nil {
			pool, err = m.cfg.Pool(r.Context(), q)
		}
		reply.JSON(w, pool, err)
	})
	mux.HandleFunc("POST /find", func(w http.ResponseWriter, r *http.Request) {
		var measured []string
		findings, err := folder.Findings{}, json.NewDecoder(r.Body).Decode(&measured)
		if err == nil {
			findings, err = m.cfg.Recovery.Find(measured)
		}
		reply.JSON(w, findings, err)
	})
	mux.HandleFunc("POST /take", func(w http.ResponseWriter, r *http.Request) {
		var q folder.TakeRequest
		err := json.NewDecoder(r.Body).Decode(&q)
		if err == nil {
			err = m.cfg.Recovery.Take(r.Context(), q)
		}
		reply.JSON(w, struct{}{}, err)
	})
	mux.HandleFunc("POST /flush/{namespace}", func(w http.ResponseWriter, r *http.Request) {
		reply.JSON(w, struct{}{}, m.flush(ctx, r.PathValue("namespace")))
	})
	server := &http.Server{Handler: mux}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(listener); ctx.Err() == nil {
		m.cfg.Log.Error("no further live folder can be registered", "err", err)
	}
}

func (m *Manager) list() []folder.Entry {
	all := []folder.Entry{}
	for _, w := range m.all() {
		if w.busy.TryLock() { // its project's directory may just have been renamed
			if !w.ended {
				w.report(cmp.Or(w.follow(), w.seen.Load().err))
			}
			w.busy.Unlock()
		}
		if seen := w.seen.Load(); !seen.retired {
			all = append(all, seen.Entry)
		}
	}
	return all
}

func (m *Manager) flush(ctx context.Context, namespace string) error {
	var group errgroup.Group
	for _, w := range m.all() {
		e := w.seen.Load().Entry
		claim, exists, _ := m.claims.GetStore().GetByKey(e.Namespace + "/" + e.Claim) // a cache has no errors
		lent := exists && slices.Contains(claimref.Borrowers(claim.(metav1.Object)), namespace)
		if (e.Namespace == namespace || lent) && e.File && e.State == folder.Attached {
			w.flushed.Store(true)
			group.Go(func() error { defer signal(w.wake); return w.update(ctx) })
		}
	}
	return group.Wait()
}

// register implements [folder.Machine.Register]. ctx is the manager's.
func (m *Manager) register(ctx context.Context, e folder.Entry) error {
	if !filepath.IsAbs(e.Path) || filepath.Clean(e.Path) != e.Path || folder.Overlap(e.Path, string(m.cfg.Machine)) {
		return reply.BadRequest("%q is not a clean, absolute path outside the data directory", e.Path)
	}
	if err := m.takeFromOthers(e); err != nil {
		return err
	}
	return m.enter(ctx, e)
}

// takeFromOthers notes in the released folders of other namespaces that their paths are an entry's now.
func (m *Manager) takeFromOthers(e folder.Entry) (failed error) {
	for _, w := range m.all() {
		if seen := w.seen.Load(); seen.Namespace == e.Namespace || seen.State == folder.Attached || !folder.Overlap(seen.Path, e.Path) {
			continue
		}
		w.busy.Lock()
		if r := w.record; !w.ended && r.Phase == ordinary {
			r.TakenBy = e.Namespace
			failed = errors.Join(failed, r.save())
		}
		w.busy.Unlock()
	}
	return failed
}

// enter makes or updates the record of an entry.
func (m *Manager) enter(ctx context.Context, e folder.Entry) error {
	m.registering.Lock()
	w := m.worker(key(e.Namespace, e.Claim))
	if w == nil {
		defer m.registering.Unlock()
		r := newRecord(m.cfg.Machine, e)
		if r.Covered = false; e.Covered && hasCover(r) {
			r.Phase = covered
		}
		err := m.link(ctx, r, e.Wins)
		if err == nil {
			m.start(ctx, r)
		}
		return err
	}
	m.registering.Unlock()

	w.busy.Lock()
	defer w.busy.Unlock()
	defer signal(w.wake)
	switch r := w.record; {
	case w.ended:
		return m.enter(ctx, e)
	case r.isMoving():
		return reply.Errorf(http.StatusConflict, "the files of %s are being moved out of its volume: see `rookery status`", r.Path)
	case r.Phase == ordinary || r.File:
		if err := w.changePath(ctx, e); err != nil {
			return err
		}
	case r.Phase == covered && !hasCover(r):
		r.forgetBase()
		r.Path, r.Phase = e.Path, ordinary
	case r.Path != e.Path:
		return reply.Errorf(http.StatusConflict, "its volume is mounted on %s: run `rookery compose down` first", r.Path)
	}
	w.record.Writable, w.record.TakenBy = w.record.Writable || e.Writable, ""
	return errors.Join(m.link(ctx, w.record, e.Wins), w.remount())
}
