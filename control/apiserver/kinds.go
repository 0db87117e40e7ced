package apiserver

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// DiscoveryVersion stays the same for as long as the same kinds are served. "": it cannot be told, because an extension server may
// serve others at any time.
func (s *Server) DiscoveryVersion() string {
	if !s.extensions.Empty() {
		return ""
	}
	return s.custom.Version()
}

// AwaitObject blocks until there is an object of an API group that users define, or ctx ends. It costs next to nothing.
func (s *Server) AwaitObject(ctx context.Context, group string) error {
	return s.custom.AwaitObject(ctx, group)
}

// Unused tells whether this peer's state is where a kind is kept, and has no object of it.
func (s *Server) Unused(kind schema.GroupResource) bool {
	prefix, ok := s.prefixOf(kind)
	if !ok {
		return false
	}
	all, err := s.cfg.Store.List(prefix, "", 0, 1)
	return err == nil && all.Total == 0
}

// Used tells whether this peer's state has an object of a kind. It loads no definition.
func (s *Server) Used(kind schema.GroupResource) bool {
	_, stored := s.prefixOf(kind)
	return stored && !s.Unused(kind)
}

// AwaitUse blocks while a kind is [Server.Unused], or until ctx ends. It costs next to nothing.
func (s *Server) AwaitUse(ctx context.Context, kind schema.GroupResource) error {
	prefix, ok := s.prefixOf(kind)
	if !ok {
		return nil
	}
	return raftstore.AwaitKey(ctx, s.cfg.Store, prefix)
}

// prefixOf is what the keys of a kind's objects begin with. False: they are kept elsewhere, or nowhere.
func (s *Server) prefixOf(kind schema.GroupResource) (string, bool) {
	if prefix, ok := s.prefixes.Load(kind); ok {
		return prefix.(string), true
	}
	return s.custom.Prefix(kind)
}
