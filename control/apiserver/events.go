package apiserver

import (
	"context"
)

// LimitEvents is for the leader: until ctx ends, it deletes the oldest Events when there are too many.
func (s *Server) LimitEvents(ctx context.Context) error {
	return eventLimiter{
		Store: s.cfg.Store, Events: registryPrefix + "/events/", Pods: registryPrefix + "/pods/", Log: s.cfg.Logger,
	}.Run(ctx)
}
