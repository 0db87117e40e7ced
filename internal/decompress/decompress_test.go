package decompress

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

// xzOf has two blocks, of which the second names a dictionary by this property.
func xzOf(t testing.TB, property byte) string {
	var file bytes.Buffer
	w, err := xz.WriterConfig{BlockSize: 3}.NewWriter(&file)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(w, "files"); errors.Join(err, w.Close()) != nil {
		t.Fatal(err)
	}
	header := file.Bytes()[bytes.LastIndex(file.Bytes(), []byte("\x02\x00\x21\x01")):]
	header[4] = property
	binary.LittleEndian.PutUint32(header[8:], crc32.ChecksumIEEE(header[:8]))
	return file.String()
}

func TestAnArchiveGetsLimitedMemory(t *testing.T) {
	const frame, block = "\x28\xb5\x2f\xfd", "\x29\x00\x00files"
	for name, tt := range map[string]struct {
		file string
		want error
	}{
		"plain":                 {"files", nil},
		"xz, 128 MiB":           {xzOf(t, 30), nil},
		"xz, 192 MiB":           {xzOf(t, 31), errDictionary},
		"xz, in a later stream": {xzOf(t, 1) + xzOf(t, 31), errDictionary},
		"zstd, 128 MiB":         {frame + "\x00\x88" + block, nil},
		"zstd, 256 MiB":         {frame + "\x00\x90" + block, zstd.ErrWindowSizeExceeded},
		"zstd, one segment":     {frame + "\xa0\x00\x00\x00\x10" + block, zstd.ErrDecoderSizeExceeded},
	} {
		var text []byte
		plain, _, err := Reader(strings.NewReader(tt.file))
		if err == nil {
			text, err = io.ReadAll(plain)
		}
		if !errors.Is(err, tt.want) || err == nil && string(text) != "files" {
			t.Errorf("%s: %q, %v", name, text, err)
		}
	}
}

func FuzzDictionaryOf(f *testing.F) {
	f.Add([]byte(xzOf(f, 1)[12:]))
	f.Fuzz(func(_ *testing.T, data []byte) { dictionaryOf(data) })
}
