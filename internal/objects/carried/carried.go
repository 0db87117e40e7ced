// Package carried makes images of programs that rookery carries. Each peer makes its own, so they need no registry and
// fit its architecture.
package carried

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"runtime"
)

// The image of cmd/dockersocket, the one file in it, and the ClusterRoles with which it reads and restarts.
const (
	SocketImage       = "localhost/rookery-docker-socket:1"
	SocketProgram     = "/docker-socket"
	SocketRole        = "rookery:docker-socket"
	SocketRestartRole = "rookery:docker-socket-restart"
	// OperatorRole is the ClusterRole that users know as operator. A site may have one of its own with that name.
	OperatorRole = "rookery:operator"
)

// FileTools is the name of cmd/filetools in an exec with options. The peer provides it, not the image.
const FileTools = "rookery-filetools"

// Archive is an image of one program at /FILE, as `docker save` writes it.
func Archive(name, path string, program []byte) ([]byte, error) {
	layer, err := tarOf(file{path[1:], program})
	if err != nil {
		return nil, err
	}
	config := fmt.Appendf(nil, `{"architecture":%q,"os":"linux","config":{},"rootfs":{"type":"layers","diff_ids":["sha256:%x"]}}`,
		runtime.GOARCH, sha256.Sum256(layer))
	manifest := fmt.Appendf(nil, `[{"Config":"config.json","RepoTags":[%q],"Layers":["layer.tar"]}]`, name)
	return tarOf(file{"manifest.json", manifest}, file{"config.json", config}, file{"layer.tar", layer})
}

type file struct {
	name    string
	content []byte
}

func tarOf(files ...file) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range files {
		if err := w.WriteHeader(&tar.Header{Name: f.name, Mode: 0o755, Size: int64(len(f.content))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.content); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}
