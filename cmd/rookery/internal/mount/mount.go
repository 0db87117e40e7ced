// Package mount carries the program with both ends of a mounted volume (cmd/mount), so that the daemon links no FUSE
// library and a mount has none of its memory. `make build` puts it at mount.zst before it compiles rookery.
package mount

import (
	"embed"
	"errors"

	"github.com/rundigitalplatform/rookery/cmd/rookery/packed"
)

//go:embed mount*
var files embed.FS

// Path is where the program is. It is unpacked at the first call.
func Path() (string, error) {
	program := packed.Program{Name: "mount", Files: files}
	if !program.Carried() {
		return "", errors.New("this rookery was built without its program for mounts: build it with `make build`")
	}
	return program.Unpack()
}
