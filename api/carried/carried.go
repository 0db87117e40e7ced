// Package carried makes images of programs that rookery carries. Each peer makes its own, so they need no registry and
// fit its architecture.
package carried

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"runtime"
	"slices"
	"strings"
)

// The image of cmd/dockersocket, the one file in it, and the ClusterRoles with which it reads and acts.
const (
	SocketImage         = "localhost/rookery-docker-socket:1"
	SocketProgram       = "/docker-socket"
	SocketRole          = "rookery:docker-socket"
	SocketRestartRole   = "rookery:docker-socket-restart"
	SocketStartStopRole = "rookery:docker-socket-start-stop"
	SocketExecRole      = "rookery:docker-socket-exec"
	// OperatorRole is the ClusterRole that users know as operator. A site may have one of its own with that name.
	OperatorRole = "rookery:operator"
)

// LabelsSecret is the only Secret that [SocketRole] may read. It has the secret values of a Compose project's labels.
// Viewers can read a pod's annotations, so these only refer to the values.
const LabelsSecret = "compose-labels"

// IsSocketRole tells whether a ClusterRole is one of those of cmd/dockersocket.
func IsSocketRole(name string) bool {
	return slices.Contains([]string{SocketRole, SocketRestartRole, SocketStartStopRole, SocketExecRole}, name)
}

// SocketGrant is the command that gives the ServiceAccount of a socket in the namespace own one of those roles in a
// namespace.
func SocketGrant(role, namespace, own, account string) string {
	return fmt.Sprintf("rookery -n %s create rolebinding %s.%s.%s --clusterrole %s --serviceaccount %[2]s:%[3]s",
		namespace, own, account, strings.TrimPrefix(role, SocketRole+"-"), role)
}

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
