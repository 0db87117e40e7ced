package archive

import (
	"bytes"
	"errors"
	"hash/maphash"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// blockSize is the unit of holes and of reflinks in btrfs, XFS and ext4.
	blockSize = 4096
	// minShared leaves out the files that btrfs keeps inside their inode, where nothing is shared.
	minShared = 2048
	// maxAnchors bounds the index to some 30 MB.
	maxAnchors = 200_000
	// maxIndexed is the longest name that the index keeps.
	maxIndexed = 1024
	// maxSources is with how many earlier places a chunk is compared.
	maxSources = 8
)

// blocks writes the data of files so that they need no more room than those from which the archive was made: a block of
// zeros becomes a hole, and data that an earlier file has becomes a reflink to it. A tar file cannot say that files shared
// their blocks, so equal data is found by its content, which works for archives of any origin.
//
// The index has anchors: the first block of each file, and the blocks whose hash ends in enough zeros. A chunk is compared
// with the places that its anchors name, and with those where the chunks before it were found.
type blocks struct {
	root    *os.Root
	seed    maphash.Seed
	anchors map[uint64]place // nil: the file system has no reflinks
	mask    uint64           // of the bits that are zero in an anchor's hash
	recent  []source         // where the current file's data was found, the latest first
	other   []byte
}

// place is where a block was written.
type place struct {
	name   string
	offset int64
}

// source is a file that may have the current one's data, shift bytes further on.
type source struct {
	name  string
	shift int64
}

func newBlocks(root *os.Root) *blocks {
	return &blocks{root: root, seed: maphash.MakeSeed(), anchors: map[uint64]place{}, mask: 15, other: make([]byte, chunkSize)}
}

// write puts a chunk into f, which is called name, and which has nothing at or after offset yet.
func (b *blocks) write(f *os.File, name string, offset int64, chunk []byte) error {
	todo := make([]bool, (len(chunk)+blockSize-1)/blockSize)
	for i := range todo {
		todo[i] = !zeros(span(chunk, i, i+1))
	}
	if b.anchors != nil && offset%blockSize == 0 && offset+int64(len(chunk)) > minShared {
		for _, from := range b.index(name, offset, chunk, todo) {
			if err := b.share(f, offset, chunk, todo, from); err != nil {
				return err
			}
		}
	}
	return runs(len(todo), func(i int) bool { return todo[i] }, func(from, to int) error {
		_, err := f.WriteAt(span(chunk, from, to), offset+int64(from)*blockSize)
		return err
	})
}

// index adds the chunk's new anchors, and returns the sources that the known ones name.
func (b *blocks) index(name string, offset int64, chunk []byte, todo []bool) (sources []source) {
	seen := map[source]bool{{}: true}
	add := func(s source) {
		if !seen[s] && len(sources) < maxSources {
			seen[s], sources = true, append(sources, s)
		}
	}
	for _, s := range b.recent {
		add(s)
	}
	for i := range todo {
		if !todo[i] {
			continue
		}
		at, hash := offset+int64(i)*blockSize, maphash.Bytes(b.seed, span(chunk, i, i+1))
		known, ok := b.anchors[hash]
		if ok && (known.name != name || known.offset < offset) {
			add(source{known.name, known.offset - at})
		}
		// Of files that begin alike the latest is kept: a copy of a changed copy has more in common with that.
		if len(name) <= maxIndexed && (at == 0 || !ok && hash&b.mask == 0) {
			b.anchors[hash] = place{name, at}
		}
	}
	for len(b.anchors) > maxAnchors {
		b.mask = b.mask<<1 | 1
		maps.DeleteFunc(b.anchors, func(hash uint64, _ place) bool { return hash&b.mask != 0 })
	}
	return sources
}

// share makes reflinks of the blocks that are still to be written and that from has, and takes them off todo.
func (b *blocks) share(f *os.File, offset int64, chunk []byte, todo []bool, from source) error {
	skip := max(0, -(offset + from.shift)) // what would be before the source's start
	if b.anchors == nil || skip >= int64(len(chunk)) || !slices.Contains(todo, true) {
		return nil
	}
	src, err := b.root.Open(from.name)
	if errors.Is(err, fs.ErrPermission) { // a user other than root, and a file that its owner may not read
		return nil
	}
	if err != nil {
		return err
	}
	defer src.Close()
	// To the end of the last block: a short one can be shared only if the source ends there, too.
	other := b.other[:len(todo)*blockSize]
	n, err := src.ReadAt(other[skip:], offset+from.shift+skip)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	other = other[:int(skip)+n]
	same := func(i int) bool {
		return todo[i] && i >= int(skip/blockSize) && bytes.Equal(span(chunk, i, i+1), span(other, i, i+1))
	}
	return runs(len(todo), same, func(first, end int) error {
		at := offset + int64(first)*blockSize
		err := unix.IoctlFileCloneRange(int(f.Fd()), &unix.FileCloneRange{Src_fd: int64(src.Fd()),
			Src_offset: uint64(at + from.shift), Src_length: uint64(len(span(chunk, first, end))), Dest_offset: uint64(at)})
		switch {
		case err == nil:
			b.recent = slices.Insert(slices.DeleteFunc(b.recent, func(s source) bool { return s == from }), 0, from)
			b.recent = b.recent[:min(len(b.recent), maxSources/2)]
			clear(todo[first:end])
		case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOTTY), errors.Is(err, unix.EXDEV):
			b.anchors = nil
		}
		return nil // blocks that cannot be shared are written, and that fails if the disk does
	})
}

// span is the blocks from first up to end, as far as b has them.
func span(b []byte, first, end int) []byte {
	return b[min(len(b), first*blockSize):min(len(b), end*blockSize)]
}

// runs calls do for each longest range below n for all of which is holds.
func runs(n int, is func(int) bool, do func(first, end int) error) error {
	for first := 0; first < n; first++ {
		end := first
		for end < n && is(end) {
			end++
		}
		if end > first {
			if err := do(first, end); err != nil {
				return err
			}
		}
		first = end
	}
	return nil
}
