package contents

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAPoolIsMarkedOnlyWhileItsFoldersShowAllItsData(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "replicated"), 0o700); err != nil {
		t.Fatal(err)
	}
	photos := Volume{Name: "a", Role: Primary, Path: "/mnt/photos", FolderPeer: "h1"}
	for _, tt := range []struct {
		why     string
		volumes []Volume
		marked  bool
	}{
		{"a folder", []Volume{photos}, true},
		{"a named volume", []Volume{photos, {Name: "b", Role: Primary}}, false},
		{"a copy and a restore point", []Volume{photos, {Name: "b", Role: Copy}, {Name: "c", Role: Snapshot}}, true},
		{"kept data", []Volume{photos, {Name: "b", Role: Kept, Path: "/mnt/photos", FolderPeer: "h1"}}, false},
		{"a local volume, which is not in the image", []Volume{photos, {Name: "b", Role: Primary, Local: true}}, true},
		{"another peer's folder", []Volume{photos, {Name: "b", Role: Primary, Path: "/srv", FolderPeer: "h2"}}, false},
		{"a folder that has failed over", []Volume{{Name: "a", Role: Copy, Path: "/mnt/photos", FolderPeer: "h1"}}, true},
		{"no folder", []Volume{{Name: "b", Role: Copy}}, false},
	} {
		if err := Write(dir, Pool{Name: "big", Peer: "h1", Volumes: tt.volumes}, Store{}); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(dir, "replicated", Mark)); (err == nil) != tt.marked {
			t.Errorf("with %s: the mark: %v; want it: %v", tt.why, err, tt.marked)
		}
	}
}
