package stream

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// The kernel's streams have the sender's SELinux labels. The receiver keeps its own.
func TestLabelsAreNotReceived(t *testing.T) {
	const foreign = "system_u:object_r:foreign_t:s0"
	type attrs = map[uint16]any
	in, err := Open(encode(
		step{cmdMkfile, attrs{attrPath: "new"}},
		step{cmdRemoveXattr, attrs{attrPath: "new", attrXattrName: beneath.Label}},
		step{cmdSetXattr, attrs{attrPath: "new", attrXattrName: beneath.Label, attrXattrData: foreign}},
	))
	dir := t.TempDir()
	if err == nil {
		err = in.Fill(t.Context(), dir, func() error { return nil })
	}
	buf := make([]byte, 256)
	if n, _ := unix.Getxattr(dir+"/new", beneath.Label, buf); err != nil || string(buf[:max(n, 0)]) == foreign {
		t.Errorf("the label is %q, %v", buf[:max(n, 0)], err)
	}
}
