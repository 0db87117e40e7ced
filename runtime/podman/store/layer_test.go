package store

import (
	"io"
	"os"
	"testing"
	"testing/fstest"
)

func TestALayerOfVFS(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"vfs-images/images.json":       {Data: []byte("[]")},
		"vfs-layers/layers.json":       {Data: []byte(`[{"id":"aaaa","diff-digest":"sha256:a","diff-size":6}]`)},
		"vfs-layers/aaaa.tar-split.gz": {Data: []byte(split(t, map[string]int{"empty": 0}))},
		"vfs/dir/aaaa/empty":           {},
	})
	if err != nil {
		t.Fatal(err)
	}
	layer, err := OpenLayer(dir, "sha256:a", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer layer.Close()
	if got, err := io.ReadAll(layer); string(got) != "header" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}
