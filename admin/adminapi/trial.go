package adminapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/node/trial"
)

// TryPod has the peer run its trial pod, and waits for the result.
func (c *Client) TryPod(ctx context.Context) (result trial.Result, err error) {
	err = c.call(ctx, http.MethodPost, "trial", &result)
	return result, err
}

func (s *Server) tryPod(w http.ResponseWriter, r *http.Request) {
	result, err := s.TryPod(r.Context())
	if result != nil && err != nil {
		s.Log.Warn("clean up after the trial pod", "err", err)
		err = nil
	}
	s.reply(w, result, err)
}
