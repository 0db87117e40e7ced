package stream

import (
	"bytes"
	"context"
	"errors"
	"os"
	"testing"
	"time"
)

func TestADifferenceSkipsTheHolesOfBothFiles(t *testing.T) {
	const size = 8 << 40 // reading it would take hours
	sparse := func(texts map[int64]string) string {
		dir := t.TempDir()
		f, err := os.Create(dir + "/disk")
		for offset, text := range texts {
			_, failed := f.WriteAt([]byte(text), offset)
			err = errors.Join(err, failed)
		}
		if err := errors.Join(err, f.Truncate(size), f.Close()); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	base := sparse(map[int64]string{0: "same", 1 << 30: "punched", 1 << 40: "old text"})
	dir := sparse(map[int64]string{0: "same", 1 << 40: "new text", 3<<40 + 5*block: "filled", size - 4: "last"})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out bytes.Buffer
	if err := WriteDifference(ctx, &out, base, dir); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{"same": false, "new text": true, "filled": true, "last": true} {
		if bytes.Contains(out.Bytes(), []byte(text)) != want {
			t.Errorf("%q is sent: %t", text, !want)
		}
	}
	if blocks := out.Len() / block; blocks != 4 { // one has the zeros in place of "punched"
		t.Errorf("%d blocks are sent", blocks)
	}
}
