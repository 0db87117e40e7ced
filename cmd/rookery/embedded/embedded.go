// Package embedded holds the programs that rookery carries. Every linked package takes memory whether it is used or
// not, so these programs are compiled separately and stored compressed. They are unpacked on first use, to the user's
// cache or to memory.
//
// `make build` writes NAME.zst into the directory programs before it compiles rookery.
package embedded

import (
	"embed"
	"io/fs"
)

// A Program is the command cmd/NAME. If rookery was built without it, its methods fail with [fs.ErrNotExist].
type Program string

// The programs.
const (
	Kubectl      Program = "kubectl"      // kubectl and `rookery compose`
	Delivery     Program = "delivery"     // Sources, bundles and Helm
	Witness      Program = "witness"      // a peer that only votes
	Guard        Program = "guard"        // fences pods while the daemon is down
	WireGuard    Program = "wireguard"    // for kernels without WireGuard
	Mount        Program = "mount"        // the FUSE file systems
	Passkey      Program = "passkey"      // verifies passkeys
	Trial        Program = "trial"        // the container of the self-test
	DockerSocket Program = "dockersocket" // the sidecar that serves docker.sock
	FileTools    Program = "filetools"    // what `compose cp` runs in a container
)

// The README makes the pattern match when no program has been built.
//
//go:embed programs
var files embed.FS

func (p Program) file() string { return "programs/" + string(p) + ".zst" }

// Carried reports whether this rookery was built with the program.
func (p Program) Carried() bool {
	_, err := fs.Stat(files, p.file())
	return err == nil
}
