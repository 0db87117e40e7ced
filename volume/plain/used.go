package plain

import (
	"fmt"

	"github.com/rundigitalplatform/rookery/volume/beneath"
)

// Used implements volume.Meter. It looks at every file, as du does.
func (s *Store) Used(name string) (bytes int64, err error) {
	path, err := s.Latest(name)
	if err == nil {
		bytes, err = beneath.Allocated(path)
	}
	if err != nil {
		return 0, fmt.Errorf("measure volume %s: %w", name, err)
	}
	return bytes, nil
}
