package fill

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/rundigitalplatform/rookery/api/compose"
)

func TestFilesOfARootlessContainerGetItsOwners(t *testing.T) {
	fill := compose.Fill{Source: t.TempDir(), Owners: &compose.Owners{
		Users: compose.IDMap{{Container: 999, Host: int64(os.Getuid()), Size: 1}},
	}}
	if err := os.WriteFile(filepath.Join(fill.Source, "file"), []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	var packed bytes.Buffer
	if err := packOwned(t.Context(), &packed, fill); err != nil {
		t.Fatal(err)
	}
	in := tar.NewReader(&packed)
	for _, want := range []string{"", "text"} {
		header, err := in.Next()
		if err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(in); header.Uid != 999 || header.Gid != os.Getgid() || string(text) != want {
			t.Errorf("%s is of %d:%d and has %q: %v", header.Name, header.Uid, header.Gid, text, err)
		}
	}
}
