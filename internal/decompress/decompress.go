// Package decompress reads foreign archives of volumes and images within a limit of memory.
package decompress

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
	"github.com/ulikunitz/xz/lzma"
)

// maxWindow is the memory that an archive may ask for: what zstd's own program takes unasked, and twice that of xz -9.
const maxWindow = 128 << 20

var errDictionary = fmt.Errorf("its xz dictionary has more than %d MiB: decompress it first, with `xz -d`", maxWindow>>20)

// Reader reads a file that is plain, or compressed by gzip, zstd, xz or bzip2. It needs no closing.
func Reader(file io.Reader) (plain io.Reader, compressed bool, err error) {
	in := bufio.NewReader(file)
	head, err := in.Peek(6)
	switch text := string(head); {
	case err != nil && !errors.Is(err, io.EOF):
	case strings.HasPrefix(text, "\x28\xb5\x2f\xfd"):
		plain, err = zstd.NewReader(in, zstd.WithDecoderMaxWindow(maxWindow), zstd.WithDecoderConcurrency(1))
	case strings.HasPrefix(text, "\x1f\x8b"):
		plain, err = gzip.NewReader(in)
	case text == "\xfd7zXZ\x00":
		plain, err = xz.NewReader(xzBlocks{in})
	case strings.HasPrefix(text, "BZh"):
		plain, err = bzip2.NewReader(in), nil
	default:
		return in, false, nil
	}
	return plain, true, err
}

// xzBlocks fails at a block whose dictionary is too large. The library has no limit, but it does not read ahead, and
// reads the first byte of each block alone.
type xzBlocks struct{ in *bufio.Reader }

func (x xzBlocks) Read(p []byte) (int, error) {
	if len(p) == 1 {
		next, _ := x.in.Peek(1024) // the longest header; Read meets an error again
		if dictionaryOf(next) > maxWindow {
			return 0, errDictionary
		}
	}
	return x.in.Read(p)
}

// dictionaryOf is 0 unless data begins with a block header that has one filter (The .xz File Format, 3.1).
func dictionaryOf(data []byte) int64 {
	if len(data) < 2 || data[0] == 0 || data[1]&0x3f != 0 {
		return 0
	}
	end := 4 * int(data[0])
	if len(data) < end+4 || crc32.ChecksumIEEE(data[:end]) != binary.LittleEndian.Uint32(data[end:]) {
		return 0
	}
	fields := bytes.NewReader(data[2:end])   // the library refuses malformed ones
	for range bits.OnesCount8(data[1]) + 2 { // the optional sizes, the filter's ID and the size of its property
		_, _ = binary.ReadUvarint(fields)
	}
	property, _ := fields.ReadByte()
	size, _ := lzma.DecodeDictCap(property)
	return size
}
