package apiserver

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/apiserver/signout"
)

// endedFor is how long the end of a session is remembered. The hour is for clocks that differ.
const endedFor = rememberedLasts + time.Hour

// SessionEnded answers DELETE of [SessionPath].
type SessionEnded struct {
	// Pending says that only this peer knows yet, for lack of quorum. The status is 202 then.
	Pending bool `json:"pending,omitempty"`
	// Warning tells the person which peers may still accept the session.
	Warning string `json:"warning,omitempty"`
}

func (s *Server) sessionEnded(user, id string) bool {
	return s.ended.Ended(signout.Session{User: user, ID: id}) || s.users.Outdated(user, id)
}

// endSession ends the session whose token or link the user has shown.
func (s *Server) endSession(ctx context.Context, u user.Info) (SessionEnded, error) {
	shown, ok := authentication.SessionOf(u)
	if !ok {
		return SessionEnded{}, apierrors.NewBadRequest("only a session of the console can be ended here; " +
			"a certificate or another token stays valid until it expires, or its ServiceAccount is deleted")
	}
	return s.revoke(ctx, signout.Session{User: u.GetName(), ID: shown.ID}, shown.Expires)
}

// revoke ends a session before it expires.
func (s *Server) revoke(ctx context.Context, session signout.Session, expires time.Time) (SessionEnded, error) {
	until := expires.UTC().Format("2006-01-02 15:04 MST")
	switch err := s.ended.End(ctx, session); {
	case errors.Is(err, signout.ErrTooMany):
		return SessionEnded{}, apierrors.NewTooManyRequests(
			fmt.Sprintf("the session is not ended: %v. It expires at %s", err, until), 0)
	case err != nil:
		return SessionEnded{Pending: true, Warning: fmt.Sprintf(
			"The session has ended on this peer only (%v). This peer tells the others as soon as it can. "+
				"If it is restarted before that, the session stays valid until %s.", err, until)}, nil
	}
	return SessionEnded{Warning: s.StillAccepted()}, nil
}

// StillAccepted words which peers may not have heard that a session has ended; "" if all have.
func (s *Server) StillAccepted() string {
	var warnings []string
	for _, p := range s.consolePeers() {
		switch {
		case !p.Alive:
			warnings = append(warnings, fmt.Sprintf(
				"%s does not answer: if it still runs, it accepts the session until it is back in the cluster.", p.Name))
		case p.Faulty:
			warnings = append(warnings, fmt.Sprintf(
				"%s cannot do its work: it may let the session read until it is repaired.", p.Name))
		}
	}
	return strings.Join(warnings, " ")
}
