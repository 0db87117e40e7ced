package volume

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Store keeps volumes on this machine, by their names. Its methods may be called concurrently,
// for the same volume one at a time.
type Store interface {
	// Create makes an empty volume, for size bytes at most; 0: as much as there is. One that is there
	// keeps what is in it, and gets the size. A size less than what is in it is accepted: nothing more can be written.
	Create(ctx context.Context, name string, size int64) error
	// Path is where the volume's files are. The error is [ErrMissing] if there is no such volume.
	Path(name string) (string, error)
	// Remove deletes the volume with all that is in it. Idempotent.
	Remove(ctx context.Context, name string) error
	// List names all volumes, sorted.
	List() ([]string, error)
}

// ErrMissing is that a volume's files are not on this machine.
var ErrMissing = errors.New("its files are not on this machine")

// UnderWay is an error that ends with work which the cluster is doing on a volume, however long that takes.
type UnderWay string

func (u UnderWay) Error() string { return string(u) }

// ValidName says what is wrong with a volume's name, which is part of a path. Whoever may write
// PersistentVolumes chooses it.
func ValidName(name string) error {
	if wrong := validation.IsDNS1123Label(name); len(wrong) > 0 {
		return fmt.Errorf("%q is not a valid volume name: %s", name, strings.Join(wrong, "; "))
	}
	return nil
}
