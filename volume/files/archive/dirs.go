package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// maxDirBytes bounds the memory of the directories that wait to be described: some 60,000 ordinary ones.
const maxDirBytes = 32 << 20

// postpone keeps a directory's entry for the end. When too many wait, those that the archive has left are described
// at once, as GNU tar always does.
func (in *reader) postpone(ctx context.Context, h *tar.Header) error {
	in.dirs = append(in.dirs, h)
	if in.dirBytes += headerBytes(h); in.dirBytes <= maxDirBytes {
		return nil
	}
	var open, left []*tar.Header
	in.dirBytes = 0
	for _, dir := range in.dirs {
		if dir.Name == "." || strings.HasPrefix(h.Name+"/", dir.Name+"/") {
			open, in.dirBytes = append(open, dir), in.dirBytes+headerBytes(dir)
		} else {
			left = append(left, dir)
		}
	}
	if in.dirs = open; in.dirBytes > maxDirBytes/2 {
		return errors.New("the entries of this directory and its parents are larger than any that tar writes")
	}
	return in.describeDirs(ctx, left)
}

func headerBytes(h *tar.Header) int {
	n := 512 + len(h.Name) + len(h.Linkname)
	for key, value := range h.PAXRecords {
		n += 64 + len(key) + len(value)
	}
	return n
}

func (in *reader) describeDirs(ctx context.Context, dirs []*tar.Header) error {
	for _, h := range slices.Backward(dirs) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := in.describe(h.Name, h); err != nil {
			return fmt.Errorf("unpack %s: %w", h.Name, err)
		}
	}
	return nil
}
