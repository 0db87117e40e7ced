package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/rundigitalplatform/rookery/control/apiserver/accounts"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/apiserver/revocation"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// catchUpTime is how long a peer may take to prove that it has the cluster's state.
	catchUpTime = 3 * time.Second
	// A local user's open request needs that proof every confirmPause, and ends after mostUnconfirmed failures in a
	// row. So a shell outlasts an election.
	confirmPause, mostUnconfirmed = 3 * time.Second, 4
)

// withCurrentSessions keeps a peer that may have missed the end of a session from doing much for it. A local user can
// only look there. No session changes anything through a faulty peer: one whose disk has failed still hands writes to
// the leader.
func (s *Server) withCurrentSessions(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, _ := request.UserFrom(r.Context())
		shown, hasSession := authentication.SessionOf(caller)
		var err error
		switch {
		case !hasSession, r.URL.Path == SessionPath, r.URL.Path == passwordPath:
		case strings.HasPrefix(r.URL.Path, "/apis/authorization.k8s.io/"): // reviews of rights, which store nothing
		case accounts.ByPassword(shown.ID) && r.Context().Value(identityKey{}) == nil: // else its route has asked
			if !onlyLooks(r) {
				err = s.ConfirmUser(r.Context(), caller)
			}
		case r.Method == http.MethodGet && !httpstream.IsUpgradeRequest(r):
		case s.cfg.Faulty != nil && s.cfg.Faulty() && s.catchUp(r.Context()) != nil:
			err = apierrors.NewServiceUnavailable("nothing was changed, because this machine is faulty and " +
				"receives no updates from the cluster: use the address of another machine")
		}
		if err != nil {
			s.fail(w, r, err)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// onlyLooks tells a read of objects or logs. That of Secrets is more: they have tokens, and the key of the backups.
func onlyLooks(r *http.Request) bool {
	info, ok := request.RequestInfoFrom(r.Context())
	return ok && slices.Contains([]string{"get", "list", "watch"}, info.Verb) && info.Resource != "secrets" &&
		slices.Contains([]string{"", "log", "stats", "status", "scale"}, info.Subresource)
}

func (s *Server) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	return s.cfg.Store.Sync(ctx)
}

// ConfirmUser is asked before a request does more than look. For a local user it is nil only if this peer has the
// cluster's state, and the session is valid by that; a stream or an upload under ctx then ends when this peer is cut
// off. For all others it is nil. Errors have a Kubernetes status.
func (s *Server) ConfirmUser(ctx context.Context, u user.Info) error {
	shown, _ := authentication.SessionOf(u)
	if !accounts.ByPassword(shown.ID) {
		return nil
	}
	if err := s.catchUp(ctx); err != nil {
		return apierrors.NewServiceUnavailable(unconfirmed(err).Error())
	}
	if s.sessionEnded(u.GetName(), shown.ID) {
		return apierrors.NewUnauthorized(errSessionEnded.Error())
	}
	if open := revocation.From(ctx); open != nil {
		go s.endWhenCutOff(open)
	}
	return nil
}

func (s *Server) endWhenCutOff(open *revocation.Request) {
	for failures := 0; ; {
		if backoff.Sleep(open.Life, confirmPause); open.Life.Err() != nil {
			return
		}
		if err := s.catchUp(open.Life); err == nil {
			failures = 0
		} else if failures++; failures == mostUnconfirmed {
			open.End(unconfirmed(err))
		}
	}
}

func unconfirmed(why error) error {
	return fmt.Errorf("you can only look, because this machine cannot ask the cluster whether your user still exists "+
		"(%w): use the address of another machine, or a link of `rookery console` on this one", why)
}
