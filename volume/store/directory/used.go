package directory

import (
	"fmt"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

var _ volume.Meter = (*Store)(nil)

// Used implements volume.Meter. It looks at every file, as du does.
func (s *Store) Used(name string) (int64, error) {
	path, err := s.Path(name)
	if err != nil {
		return 0, err
	}
	bytes, err := beneath.Allocated(path)
	if err != nil {
		return 0, fmt.Errorf("measure volume %s: %w", name, err)
	}
	return bytes, nil
}
