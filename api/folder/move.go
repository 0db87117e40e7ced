package folder

import (
	"fmt"
	"io"
)

// Holder says where a folder's files are while a release moves them.
type Holder string

// The holders, in the order of a move.
const (
	InPool   Holder = "pool"
	InBoth   Holder = "both" // the hidden directory has all names, and the pool the beginnings that its files lack
	InHidden Holder = "hidden"
)

// Move is the first line of a cover's [Notice] during a move. It is all that tells of one without the data directory.
// A notice is overwritten in place, so only its beginning can be trusted after a power cut.
type Move struct {
	Volume string // in the store
	Hidden string // the directory in the cover
	Files  Holder
}

const moveLine = "[volume %s directory %s files %s ]\n"

func (m Move) String() string { return fmt.Sprintf(moveLine, m.Volume, m.Hidden, m.Files) }

// ReadMove is false for a notice that tells of no move.
func ReadMove(notice io.Reader) (m Move, is bool) {
	_, err := fmt.Fscanf(io.LimitReader(notice, 1<<10), moveLine, &m.Volume, &m.Hidden, &m.Files)
	return m, err == nil && (m.Files == InPool || m.Files == InBoth || m.Files == InHidden)
}
