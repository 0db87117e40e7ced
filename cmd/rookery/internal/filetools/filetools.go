// Package filetools carries the program that `compose cp` runs in containers (cmd/filetools). `make build` puts it at
// filetools.zst before it compiles rookery.
package filetools

import (
	"embed"
	"os"

	"github.com/rundigitalplatform/rookery/cmd/rookery/packed"
)

//go:embed filetools*
var files embed.FS

// Program unpacks it to memory.
func Program() (*os.File, error) { return packed.Program{Name: "filetools", Files: files}.InMemory() }
