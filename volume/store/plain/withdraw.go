package plain

import (
	"context"
	"os"

	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Withdraw implements engine.Withdrawer.
func (s *Store) Withdraw(name string) error { return shelf.Withdraw(s.Shelf, name) }

// Isolate implements engine.Withdrawer.
func (s *Store) Isolate(name string) error { return shelf.Isolate(s.Shelf, name, os.RemoveAll) }

// RemoveWithdrawn implements engine.Withdrawer.
func (s *Store) RemoveWithdrawn(name string) error {
	return shelf.RemoveWithdrawn(s.Shelf, name, os.RemoveAll)
}

// Slack is 0: the disk has the room of a deleted file at once.
func (s *Store) Slack() (int64, error) { return 0, nil }

// Reclaim has nothing to do.
func (s *Store) Reclaim(context.Context) error { return nil }
