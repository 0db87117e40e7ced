package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// SELinux labels are neither written to an archive, nor taken from one that another program has made.
func TestLabelsStayOnTheirMachine(t *testing.T) {
	privileged.Require(t)
	const label = "system_u:object_r:container_file_t:s0:c1,c2"
	from, to := t.TempDir(), t.TempDir()
	var ours, theirs bytes.Buffer
	w := tar.NewWriter(&theirs)
	err := errors.Join(unix.Setxattr(from, beneath.Label, []byte(label), 0), Write(t.Context(), &ours, from),
		w.WriteHeader(&tar.Header{Name: "file", Mode: 0o644, PAXRecords: map[string]string{xattrRecord + beneath.Label: label}}), w.Close(),
		Read(t.Context(), &theirs, to))
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(ours.Bytes(), []byte(label)) {
		t.Error("the archive has the label")
	}
	buf := make([]byte, 256)
	if n, _ := unix.Getxattr(to+"/file", beneath.Label, buf); string(buf[:max(n, 0)]) == label {
		t.Error("the file has got the archive's label")
	}
}
