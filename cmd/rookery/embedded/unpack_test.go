package embedded

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
)

func TestUnpackReplacesADamagedCopy(t *testing.T) {
	enc, err := zstd.NewWriter(nil, zstd.WithSingleSegment(true)) // with its size, as by the zstd program
	if err != nil {
		t.Fatal(err)
	}
	program, content := Program("tool"), bytes.Repeat([]byte("the program "), 100)
	section := func(data []byte) *io.SectionReader {
		return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
	}
	packed, dir := section(enc.EncodeAll(content, nil)), t.TempDir()
	path, err := program.unpack(packed, dir)
	if err != nil {
		t.Fatal(err)
	}
	first, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := program.unpack(packed, dir); err != nil {
		t.Fatal(err)
	}
	if again, _ := os.Stat(path); !os.SameFile(first, again) {
		t.Error("an intact copy was unpacked again")
	}
	if err := os.WriteFile(path, []byte("torn"), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := program.unpack(packed, dir); err != nil {
		t.Fatal(err)
	}
	if got, _ := os.ReadFile(path); !bytes.Equal(got, content) {
		t.Errorf("damaged copy was kept: %q", got)
	}
	earlier, recent := filepath.Join(dir, "tool-1"), filepath.Join(dir, "tool-2")
	for path, age := range map[string]time.Duration{earlier: 25 * time.Hour, recent: time.Hour} {
		if err := errors.Join(os.WriteFile(path, nil, 0o700), os.Chtimes(path, time.Time{}, time.Now().Add(-age))); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := program.unpack(section(enc.EncodeAll([]byte("the next version"), nil)), dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(earlier); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("what an earlier version has unpacked is still there: %v", err)
	}
	if _, err := os.Stat(recent); err != nil {
		t.Errorf("what another version uses is gone: %v", err)
	}
	if _, err := program.unpack(section([]byte("not zstd")), dir); err == nil {
		t.Error("damaged archive was accepted")
	}
}
