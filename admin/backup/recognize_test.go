package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/zstd"
)

func TestRecognize(t *testing.T) {
	var file, lookalike bytes.Buffer
	b, w := &Backup{Identity: []byte("{}")}, tar.NewWriter(&lookalike)
	err := errors.Join(b.Write(&file, nil), b.writePart(w, infoPart, []byte("{}")), b.writePart(w, "notes", nil), w.Close())
	if err != nil {
		t.Fatal(err)
	}
	plain, err := zstd.DecodeTo(nil, file.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken")
	for i, data := range [][]byte{plain, lookalike.Bytes(), plain[:600], nil} {
		is, whole := Recognize(io.MultiReader(bytes.NewReader(data), iotest.ErrReader(broken)))
		if read, err := io.ReadAll(whole); is != (i == 0) || !bytes.Equal(read, data) || err != broken {
			t.Errorf("archive %d: %t, %d of %d bytes, %v", i, is, len(read), len(data), err)
		}
	}
}
