// Package damage is how scrubs, archives and backups tell of files that a disk does not give back as they were written.
package damage

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Is tells whether an error of a read means that the data is bad. ext4 and XFS have codes of their own for metadata.
func Is(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG) || errors.Is(err, syscall.EUCLEAN)
}

// listed is how many files a [List] names.
const listed = 10

// List names files on one printable line of bounded length; "": there are none.
func List(paths []string) string {
	paths = slices.Compact(slices.Sorted(slices.Values(paths)))
	var names []string
	for _, path := range paths[:min(len(paths), listed)] {
		names = append(names, strconv.Quote(printable.Cut(path, 200)))
	}
	if len(paths) > listed {
		names = append(names, fmt.Sprintf("and %d more", len(paths)-listed))
	}
	return strings.Join(names, ", ")
}

// LeftOut ends an archive that is complete but for damaged files.
type LeftOut struct {
	Files string // a [List]
}

func (e *LeftOut) Error() string {
	return "the archive lacks files that are damaged on the disk: " + e.Files + ". `rookery status` says what to do"
}
