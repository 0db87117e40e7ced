package report

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestAFileIsWholeOrNotThereAndReplacesNone(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "r.tar.gz")
	writes := func(text string, then func() error) func(io.Writer) error {
		return func(w io.Writer) error { _, err := io.WriteString(w, text); return errors.Join(err, then()) }
	}
	ctx, interrupt := context.WithCancel(t.Context())
	for name, then := range map[string]func() error{"an error": func() error { return io.ErrShortWrite }, "Ctrl-C": func() error { interrupt(); return nil }} {
		err := WriteFile(ctx, path, writes("half", then))
		if left, _ := os.ReadDir(dir); err == nil || len(left) > 0 {
			t.Errorf("after %s: %v, %v", name, err, left)
		}
	}
	inner := func() error { return WriteFile(t.Context(), path, writes("first", func() error { return nil })) }
	if WriteFile(t.Context(), path, writes("second", inner)) == nil || inner() == nil {
		t.Error("a file that was there, or came meanwhile, is no error")
	}
	data, _ := os.ReadFile(path)
	left, _ := os.ReadDir(dir)
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 || string(data) != "first" || len(left) != 1 {
		t.Errorf("%v, %v, %q, %v", info, err, data, left)
	}
}

func TestJSONHasNothingThatATerminalObeys(t *testing.T) {
	if have, err := JSON("\x1b\u009b\x7f\u202eü<", ""); string(have) != `"\u001b\u009b\u007f\u202eü<"`+"\n" {
		t.Errorf("%q, %v", have, err)
	}
}
