package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Site answers `rookery compose`. peer names the one that is meant. [facts.Client] is the other end.
type Site interface {
	Survey(ctx context.Context, peer string, q facts.Question) []facts.Peer
	Pull(ctx context.Context, peer string, p facts.Pull) (facts.Image, error)
	Remove(ctx context.Context, peer string, r facts.Removal) (facts.Removed, error)
}

// maxQuestion is in bytes; a large project's has a few thousand.
const maxQuestion = 1 << 20

func (s *Server) handleSite(mux *http.ServeMux) {
	mux.HandleFunc("POST "+facts.SurveyPath, func(w http.ResponseWriter, r *http.Request) {
		var q facts.Question
		if s.decodeQuestion(w, r, &q) {
			s.reply(w, s.Site.Survey(r.Context(), r.URL.Query().Get("peer"), q), nil)
		}
	})
	mux.HandleFunc("POST "+facts.PullPath, func(w http.ResponseWriter, r *http.Request) {
		var p facts.Pull
		if s.decodeQuestion(w, r, &p) {
			image, err := s.Site.Pull(r.Context(), r.URL.Query().Get("peer"), p)
			if status := pullStatus(err); status != 0 {
				err = registryError{err, status}
			}
			s.reply(w, image, err)
		}
	})
	mux.HandleFunc("POST "+facts.RemovePath, func(w http.ResponseWriter, r *http.Request) {
		var removal facts.Removal
		if s.decodeQuestion(w, r, &removal) {
			removed, err := s.Site.Remove(r.Context(), r.URL.Query().Get("peer"), removal)
			s.reply(w, removed, err)
		}
	})
}

// decodeQuestion reads a request's body. If that fails, it has replied.
func (s *Server) decodeQuestion(w http.ResponseWriter, r *http.Request, into any) bool {
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxQuestion)).Decode(into)
	if err != nil {
		s.reply(w, nil, requestError("read the request: "+err.Error()))
	}
	return err == nil
}

// registryError is a registry's answer, with its [pullStatus].
type registryError struct {
	error
	status int
}

// pullStatus is the status that tells a client what a registry has answered to this peer or another; 0: nothing.
func pullStatus(err error) int {
	switch {
	case errors.Is(err, runtime.ErrRateLimited):
		return facts.StatusRateLimited
	case errors.Is(err, runtime.ErrUnreachable):
		return facts.StatusUnreachable
	case errors.Is(err, runtime.ErrNoTag):
		return facts.StatusNoTag
	case errors.Is(err, runtime.ErrNoPlatform):
		return facts.StatusNoPlatform
	case facts.PullAdvice(err) != "":
		return peerhttp.Status(err)
	}
	return 0
}
