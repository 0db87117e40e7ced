// Package dockersocket carries the sidecar that serves docker.sock (cmd/dockersocket). `make build` puts it at
// dockersocket.zst before it compiles rookery.
package dockersocket

import (
	"embed"

	"github.com/rundigitalplatform/rookery/cmd/rookery/packed"
)

//go:embed dockersocket*
var files embed.FS

// Program unpacks it.
func Program() ([]byte, error) { return packed.Program{Name: "dockersocket", Files: files}.Bytes() }
