package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestAnOverflowInAFunctionOfAnImport(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", fstest.MapFS{
		"go.mod":       {Data: []byte("module sample\ngo 1.27")},
		"main.go":      {Data: []byte(`package main; import "sample/wide"; func main() { wide.Size() }`)},
		"wide/wide.go": {Data: []byte(`package wide; func Size() int { return 1 << 40 }`)},
	}); err != nil {
		t.Fatal(err)
	}
	if err := check("arm64", "."); err != nil {
		t.Errorf("with 64 bits: %v", err)
	}
	if err := check("arm", "."); err == nil || !strings.Contains(err.Error(), "overflows") {
		t.Errorf("with 32 bits: %v, want an overflow", err)
	}
	if check("arm", "sample/none/...") == nil {
		t.Error("a pattern that matches nothing passes")
	}
}
