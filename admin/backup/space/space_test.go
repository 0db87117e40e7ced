package space

import (
	"testing"

	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

func TestExpected(t *testing.T) {
	file := func(name string, bytes int64) blobstore.File {
		return blobstore.File{Name: "rookery-" + name + ".tar.zst.age", Bytes: bytes}
	}
	for name, tt := range map[string]struct {
		listed []blobstore.File
		want   int64
	}{
		"the first":           {nil, 500},
		"beside another site": {[]blobstore.File{file("cd-1", 10)}, 500},
		"it compresses well":  {[]blobstore.File{file("ab-1", 10), file("ab-2", 100)}, 100},
		"the data has shrunk": {[]blobstore.File{file("ab-1", 9000)}, 500},
	} {
		if got := expected("ab", 1000, tt.listed); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}
}
