package podman

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestFirstFile(t *testing.T) {
	for _, tt := range []struct{ path, text, want string }{
		{"/etc/hosts", "", ""},
		{"/etc/hosts", "edited before the mount", "/etc/hosts"},
		{"/etc/mtab", "", ""},
		{"/run/app/pid", "1", ""},
		{"/marker", "", "/marker"},
		{"/tmp/upload", "half", "/tmp/upload"},
		{"/srv/run/notes", "milk", "/srv/run/notes"},
	} {
		layer := t.TempDir()
		file := layer + tt.path
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(tt.text), 0o600)); err != nil {
			t.Fatal(err)
		}
		if got, err := firstFile(t.Context(), layer, []string{"/etc/hosts"}); got != tt.want || err != nil {
			t.Errorf("with %s: got %q, %v, want %q", tt.path, got, err, tt.want)
		}
	}
}
