package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Package archive/tar neither writes sparse files nor tells where the holes are in those that it reads. This file does
// both, by the appendix "Sparse Formats" of GNU tar's manual.

const (
	tarBlock = 512
	// sparseRecord begins the PAX records of a sparse file. archive/tar leaves those out, so it is given
	// sparseStandIn, which has the same length.
	sparseRecord, sparseStandIn = "GNU.sparse.", "GNU_sparse."
	// maxExtents keeps a sparse map below the 1 MiB that archive/tar reads.
	maxExtents = 25_000
)

// extent is a part of a file that is no hole.
type extent struct{ offset, length int64 }

func (e extent) end() int64 { return e.offset + e.length }

// extentsOf lists at most limit extents of a file. If it has more, the smallest holes count as data: they are written as
// zeros, of which [Read] makes holes again.
func extentsOf(f *os.File, size int64, limit int) (all []extent, err error) {
	var smallest int64 // of the holes that are kept
	add := func(to []extent, e extent) []extent {
		if last := len(to) - 1; last >= 0 && e.offset-to[last].end() < smallest {
			to[last].length = e.end() - to[last].offset
			return to
		}
		return append(to, e)
	}
	err = beneath.Data(f, size, func(offset, length int64) error {
		for all = add(all, extent{offset, length}); len(all) > limit; {
			smallest = max(2*smallest, tarBlock)
			fewer := all[:0]
			for _, e := range all {
				fewer = add(fewer, e)
			}
			all = fewer
		}
		return nil
	})
	return all, err
}

// sparseHeader turns the header of a file into that of the PAX sparse format 1.0, and returns the map that begins the
// entry's data. [renameStandIns] completes the header once it is encoded.
func sparseHeader(h *tar.Header, extents []extent, number int) []byte {
	if len(extents) == 0 || extents[len(extents)-1].end() < h.Size {
		extents = append(extents[:len(extents):len(extents)], extent{h.Size, 0}) // GNU tar takes the size from here
	}
	text, stored := fmt.Appendf(nil, "%d\n", len(extents)), int64(0)
	for _, e := range extents {
		text = fmt.Appendf(text, "%d\n%d\n", e.offset, e.length)
		stored += e.length
	}
	text = append(text, make([]byte, padding(int64(len(text))))...)
	for key, value := range map[string]string{"major": "1", "minor": "0", "name": h.Name, "realsize": fmt.Sprint(h.Size)} {
		h.PAXRecords[sparseStandIn+key] = value
	}
	// A program that does not know the format unpacks the map and the data under this name, not under the file's.
	h.Name, h.Size = fmt.Sprintf("GNUSparseFile.%d", number), int64(len(text))+stored
	return text
}

// renameStandIns gives the sparse records of an encoded PAX header their names. A record is "LENGTH KEY=VALUE\n", and
// the keys are sorted, so these come first.
func renameStandIns(header []byte) {
	for records := header[tarBlock:]; ; {
		digits, key, _ := bytes.Cut(records, []byte(" "))
		length, err := strconv.Atoi(string(digits))
		if err != nil || !bytes.HasPrefix(key, []byte(sparseStandIn)) {
			return
		}
		copy(key, sparseRecord)
		records = records[length:]
	}
}

func padding(n int64) int64 { return -n & (tarBlock - 1) }

var errSparseMap = errors.New("its map of holes is damaged")

// storedExtents are the parts of a regular file that follow its header in the archive. raw is all that archive/tar read
// for that header.
func storedExtents(h *tar.Header, raw []byte) (all []extent, err error) {
	var numbers []int64 // offset, length, offset, …
	switch major, minor := h.PAXRecords[sparseRecord+"major"], h.PAXRecords[sparseRecord+"minor"]; {
	case h.Typeflag == tar.TypeGNUSparse:
		numbers, err = gnuMap(raw)
	case major == "1" && minor == "0":
		numbers, err = paxMap(raw)
	case major == "0" && (minor == "0" || minor == "1"), major+minor == "" && h.PAXRecords[sparseRecord+"map"] != "":
		numbers, err = decimals(strings.FieldsFunc(h.PAXRecords[sparseRecord+"map"], func(c rune) bool { return c == ',' }))
	case major+minor != "":
		return nil, fmt.Errorf("it has the sparse format %s.%s: make the archive with --sparse-version=1.0", major, minor)
	default:
		return []extent{{0, h.Size}}, nil
	}
	for end := int64(0); err == nil && len(numbers) >= 2; numbers = numbers[2:] {
		e := extent{numbers[0], numbers[1]}
		if e.offset < end || e.length < 0 || e.length > h.Size-e.offset {
			return nil, errSparseMap
		}
		all, end = append(all, e), e.end()
	}
	return all, err
}

// fileHeader skips the extended headers and long names that come before the header of a file.
func fileHeader(raw []byte) ([]byte, error) {
	for len(raw) >= tarBlock {
		if kind := raw[156]; kind != tar.TypeXHeader && kind != tar.TypeGNULongName && kind != tar.TypeGNULongLink {
			return raw, nil
		}
		size, err := numeric(raw[124:136])
		if err != nil || size < 0 || size > int64(len(raw)) {
			break
		}
		raw = raw[min(int64(len(raw)), tarBlock+size+padding(size)):]
	}
	return nil, errSparseMap
}

// paxMap reads the map of the format 1.0: lines after the header, of which the first is the number of extents.
func paxMap(raw []byte) ([]int64, error) {
	raw, err := fileHeader(raw)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(string(raw[tarBlock:]), "\n")
	count, err := strconv.Atoi(lines[0])
	if err != nil || count < 0 || count > (len(lines)-1)/2 {
		return nil, errSparseMap
	}
	return decimals(lines[1 : 1+2*count])
}

// gnuMap reads the map of the old GNU format: 4 extents in the header, and 21 in each block after it.
func gnuMap(raw []byte) (numbers []int64, err error) {
	const field, pair = 12, 24
	if raw, err = fileHeader(raw); err != nil {
		return nil, err
	}
	for from, to := 386, 386+4*pair; len(raw) >= tarBlock; raw, from, to = raw[tarBlock:], 0, 21*pair {
		for pairs := raw[from:to]; len(pairs) > 0 && pairs[0] != 0; pairs = pairs[pair:] {
			offset, err1 := numeric(pairs[:field])
			length, err2 := numeric(pairs[field:pair])
			if err1 != nil || err2 != nil {
				return nil, errSparseMap
			}
			numbers = append(numbers, offset, length)
		}
	}
	return numbers, nil
}

// numeric reads a number of a header: octal, or big-endian if its first bit is set.
func numeric(field []byte) (n int64, err error) {
	if field[0]&0x80 == 0 {
		digits, _, _ := strings.Cut(strings.Trim(string(field), " \x00"), "\x00")
		return strconv.ParseInt("0"+digits, 8, 64)
	}
	for _, b := range field[1:] {
		n = n<<8 | int64(b)
	}
	return n, nil
}

func decimals(texts []string) (numbers []int64, err error) {
	for _, text := range texts {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, errSparseMap
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}
