// Package mounts is the daemon's part of `rookery volumes mount`. It routes a session to the volume's peer, and there
// passes its requests to a process of cmd/mount for as long as that may have the files. See docs/design/mounts.md.
// Requests for single files take the same way, without a process. See docs/design/files.md.
package mounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"

	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/copies"
	"github.com/rundigitalplatform/rookery/volume/files"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// Lease is this peer's fencing lease. lease.Holder is one.
type Lease interface {
	Applies(*v1.Pod) bool
	Held() (turn int, held bool)
	Isolated() bool
	Wanted()
}

// Config is what a [Server] needs; all of it is required.
type Config struct {
	Self      string
	Spool     string // the directory in which uploads are received
	Client    kubernetes.Interface
	Snapshots snapshots.Interface
	Claims    corelisters.PersistentVolumeClaimLister
	Volumes   corelisters.PersistentVolumeLister
	Copier    *copies.Copier
	Files     *files.Volumes
	Peers     func() map[string]lifecycle.Peer
	Lease     func() Lease
	Program   func() (path string, err error) // cmd/mount
	Endpoint  func(ctx context.Context, peer string) (*url.URL, http.RoundTripper, error)
	Table     Table // for a [Binder]
	Log       *slog.Logger
	// Kept lists the kept data of a claim, given as NAMESPACE/NAME, on all peers that answer; the oldest first.
	Kept func(ctx context.Context, claim string) ([]inventory.Kept, error)
	// Room is how many bytes the pool of a replicated volume can take while Spool has so many more.
	Room func(name string, spooled int64) (int64, error)
}

// Server has the sessions of this peer's volumes. Its methods may be called concurrently.
type Server struct {
	gate
	cfg       Config
	leased    atomic.Int32 // sessions that need the lease
	sessions  sync.RWMutex // each holds it for reading
	writing   sync.Map     // the volumes in which a single file is being changed
	restoring sync.Map     // those in which one is being restored
	life      context.Context
	stop      context.CancelFunc
}

// New returns a server without sessions, which costs nothing.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg}
	s.life, s.stop = context.WithCancel(context.Background())
	return s
}

// Run ends all sessions in order when ctx ends.
func (s *Server) Run(ctx context.Context) error {
	<-ctx.Done()
	s.stop()
	s.sessions.Lock()
	defer s.sessions.Unlock()
	return nil
}

// NeedLease tells whether a session does.
func (s *Server) NeedLease() bool { return s.leased.Load() > 0 }

// forwarded marks a request that a peer has passed on, so that two which disagree make no loop.
const forwarded = "Rookery-Forwarded"

// ServeHTTP answers a route with {namespace} and {name}: a claim, or with ?snapshot a VolumeSnapshot. With ?readonly
// nothing can be changed. It never answers 404, which 0.5.0 reports as a missing route.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != mountwire.Protocol {
		http.Error(w, "this route speaks "+mountwire.Protocol+": use this peer's version of rookery", http.StatusBadRequest)
		return
	}
	find, open := s.findClaim, s.openClaim
	if r.URL.Query().Has("snapshot") {
		find, open = s.findSnapshot, s.openSnapshot
	}
	if err := s.superseded(r); err != nil {
		http.Error(w, err.Error(), http.StatusGone)
		return
	}
	switch pv, err := find(r.Context(), r.PathValue("namespace"), r.PathValue("name")); {
	case apierrors.IsNotFound(err) || errors.Is(err, errForeign):
		http.Error(w, err.Error(), http.StatusGone)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case volume.Home(pv) == s.cfg.Self:
		if err := s.serve(w, r, pv, open); err != nil {
			s.cfg.Log.Info("the session of a mount has ended", "volume", pv.Name, "reason", err)
		}
	case r.Header.Get(forwarded) != "":
		http.Error(w, errMoved.Error(), http.StatusServiceUnavailable)
	default:
		s.forward(w, r, volume.Home(pv))
	}
}

// superseded is an error for the mount of a live folder whose project has moved to another peer. Its own daemon may not
// run, and whoever tidies that machine would empty the volume.
func (s *Server) superseded(r *http.Request) error {
	peer := r.URL.Query().Get(mountwire.PeerParameter)
	claim, err := s.cfg.Claims.PersistentVolumeClaims(r.PathValue("namespace")).Get(r.PathValue("name"))
	if peer == "" || err != nil { // the grant tells of a missing claim
		return nil
	}
	if now := folder.StatusOf(claim).Peer; now != "" && now != peer {
		return fmt.Errorf("its folder is on %s now", now)
	}
	return nil
}

func (s *Server) forward(w http.ResponseWriter, r *http.Request, peer string) {
	fail := func(w http.ResponseWriter, _ *http.Request, err error) {
		http.Error(w, fmt.Sprintf("the volume is on %s, which cannot be reached: %v", peer, err), http.StatusBadGateway)
	}
	base, transport, err := s.cfg.Endpoint(r.Context(), peer)
	if err != nil {
		fail(w, r, err)
		return
	}
	(&httputil.ReverseProxy{Transport: transport, ErrorHandler: fail, Rewrite: func(p *httputil.ProxyRequest) {
		p.SetURL(base)
		p.Out.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {mountwire.Protocol}, forwarded: {s.cfg.Self}}
	}}).ServeHTTP(w, r)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, pv *v1.PersistentVolume, open opener) error {
	s.sessions.RLock()
	defer s.sessions.RUnlock()
	w.Header().Set("Connection", "Upgrade")
	w.Header().Set("Upgrade", mountwire.Protocol)
	w.WriteHeader(http.StatusSwitchingProtocols)
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	defer context.AfterFunc(s.life, func() { cancel(lifecycle.ErrLeaving) })()
	one := &session{conn: conn, in: buffered, gate: &s.gate, volume: volume.Name(pv)}
	return one.run(ctx, func(ctx context.Context, g *grant) error {
		g.readOnly = r.URL.Query().Has("readonly")
		if err := open(ctx, pv, g); err != nil {
			return fmt.Errorf("volume %s: %w", pv.Name, err)
		}
		yields := g.yields
		g.yields = func() error { return cmp.Or(s.superseded(r), yields()) }
		return s.start(g)
	})
}
