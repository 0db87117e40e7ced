package pools

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

func TestOnlyAPoolOfFoldersIsMountedOutside(t *testing.T) {
	folder := contents.Volume{Name: "a", Role: contents.Primary, Path: "/mnt/photos"}
	named := contents.Volume{Name: "b", Role: contents.Primary}
	for _, tt := range []struct {
		why, name string
		image     bool
		table     []contents.Volume
		want      bool
	}{
		{"a new pool", ".rookery-volumes-0", false, nil, true},
		{"a pool with folders", ".rookery-volumes-0", true, []contents.Volume{folder}, true},
		{"a pool with a named volume", ".rookery-volumes-0", true, []contents.Volume{folder, named}, false},
		{"a pool that is not described yet", ".rookery-volumes-0", true, nil, false},
		{"a pool that was added", "big", true, []contents.Volume{folder}, false},
	} {
		dir := filepath.Join(t.TempDir(), tt.name, "replicated")
		must(t, os.MkdirAll(dir, 0o700))
		if tt.image {
			must(t, os.WriteFile(filepath.Join(dir, "pool.img"), nil, 0o600))
		}
		if tt.table != nil {
			must(t, contents.Write(filepath.Dir(dir), contents.Pool{Name: "big", Volumes: tt.table}, contents.Store{}))
		}
		if got := MountsOutside(dir); got != tt.want {
			t.Errorf("%s: %v", tt.why, got)
		}
	}
}
