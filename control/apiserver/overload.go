package apiserver

import (
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/internal/throttle"
)

const (
	// eventsPerSecond may clients create on a peer, after eventBurst at once. Each is a write on every peer.
	eventsPerSecond = 5
	eventBurst      = 1000
	// longDelay in the backlog is a sign of overload, and not of a burst.
	longDelay = 3 * time.Second
)

// Refusals are the requests that were answered with 429, or held back, since the start.
type Refusals struct {
	Requests uint64 // that found no place
	Events   uint64 // that were too many
	Delayed  uint64 // that waited for seconds
	// Last is the time of the newest one, User and From whose it was.
	Last       time.Time
	User, From string
}

type refusals struct {
	mu sync.Mutex
	Refusals
}

// Refusals tells whether somebody asks too much of this peer.
func (s *Server) Refusals() Refusals {
	s.refused.mu.Lock()
	defer s.refused.mu.Unlock()
	return s.refused.Refusals
}

func (r *refusals) note(count *uint64, name, from string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*count++
	r.Last, r.User, r.From = time.Now(), name, from
}

// withMaxInFlight bounds what a small machine does at once, and shares it among users; what finds no place in time is
// refused with 429. Components of this process always get through. Administrators have places of their own, shared by
// connection: a script that has run away and the person who stops it have the same kubeconfig.
func (s *Server) withMaxInFlight(h http.Handler) http.Handler {
	reads, writes, admins := newTurns(s.cfg.MaxReads), newTurns(s.cfg.MaxWrites), newTurns(s.cfg.MaxWrites)
	strangers, marked := newTurns(signInsAtOnce), newTurns(signInsAtOnce)
	pressure, events := newBackpressure(), rate.NewLimiter(eventsPerSecond, eventBurst)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		info, ok := request.RequestInfoFrom(r.Context())
		u, known := request.UserFrom(r.Context())
		if !ok || !known || longRunning(r, info) || isInProcess(r.Context()) {
			h.ServeHTTP(w, r)
			return
		}
		refuse := func(count *uint64, why string) {
			if r.Context().Err() == nil { // else it is the client that gave up
				s.refused.note(count, u.GetName(), r.RemoteAddr)
			}
			s.fail(w, r, apierrors.NewTooManyRequests(why+", please try again", 1))
		}
		slots, flow := writes, u.GetName()
		switch {
		case r.URL.Path == passwordPath:
			slots, flow = strangers, throttle.Sender(addressOf(r)).String()
			if name, ok := s.users.Marked(markOf(r)); ok {
				slots, flow = marked, name
			}
		case slices.Contains(u.GetGroups(), user.SystemPrivilegedGroup):
			slots, flow = admins, r.RemoteAddr
		case info.Verb == "get", info.Verb == "list":
			slots = reads
		}
		const busy = "this peer is serving as many requests as it can"
		if u.GetName() != user.Anonymous { // strangers fill no backlog, and use up no events
			came := time.Now()
			done, ok := pressure.admit(r, flow)
			if time.Since(came) > longDelay {
				s.refused.note(&s.refused.Delayed, u.GetName(), r.RemoteAddr)
			}
			if !ok {
				refuse(&s.refused.Requests, busy)
				return
			}
			defer done()
			if createsEvent(info) && !events.Allow() {
				refuse(&s.refused.Events, "this peer gets too many events")
				return
			}
		}
		if !slots.take(r.Context(), flow) {
			refuse(&s.refused.Requests, busy)
			return
		}
		defer slots.give(flow)
		h.ServeHTTP(w, r)
	})
}

func createsEvent(i *request.RequestInfo) bool {
	return i.Verb == "create" && i.Resource == "events" && (i.APIGroup == "" || i.APIGroup == "events.k8s.io")
}
