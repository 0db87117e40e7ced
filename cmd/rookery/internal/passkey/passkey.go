// Package passkey carries cmd/passkey. `make build` puts it at passkey.zst before it compiles rookery.
package passkey

import (
	"embed"
	"errors"

	"github.com/rundigitalplatform/rookery/cmd/rookery/packed"
)

//go:embed passkey*
var files embed.FS

// Path is where the program is. It is unpacked at the first call.
func Path() (string, error) {
	program := packed.Program{Name: "passkey", Files: files}
	if !program.Carried() {
		return "", errors.New("this rookery was built without its program for passkeys: build it with `make build`")
	}
	return program.Unpack()
}
