package plain

import (
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Used implements volume.Meter. It looks at every file, as du does.
func (s *Store) Used(name string) (bytes int64, err error) {
	return shelf.Used(s.Shelf, name, beneath.Allocated)
}
