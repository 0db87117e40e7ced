// Package dockerwire says where a peer serves Docker's API, and defines the subresources of pods that it needs: orders
// such as stop and restart, processes, counters, logs and commits. apps/dockerapi is the API, and control/apiserver
// serves the subresources.
package dockerwire

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"path"
)

// Prefix is where Docker's paths begin on the API port.
const Prefix = "/rookery/v1/docker/"

// Socket is where the daemon with this data directory serves Docker's API to root.
func Socket(dataDir string) string {
	return fmt.Sprintf("/run/rookery-docker-%.4x/docker.sock", sha256.Sum256([]byte(dataDir)))
}

// TopPath answers with a [Top]. It takes the query `container`, and the right to get pods/top.
func TopPath(namespace, pod string) string {
	return path.Join("/api/v1/namespaces", namespace, "pods", pod, "top")
}

// Top are the processes of a container, in the columns of `ps -ef`.
type Top struct {
	Titles    []string
	Processes [][]string
}

// CommitPath is posted to, with the query `container`, and those of Docker's commit: repo, tag, author, comment, changes
// and pause. It answers with {"Id": …}. It is for administrators, since all namespaces share a peer's images.
func CommitPath(namespace, pod string) string {
	return path.Join("/api/v1/namespaces", namespace, "pods", pod, "commit")
}

// LogPath answers as pods/log does, and takes the same query and the same right. The answer has the type
// [Multiplexed]: each entry of the log is a frame of its stream.
func LogPath(namespace, pod string) string {
	return path.Join("/api/v1/namespaces", namespace, "pods", pod, "log/streams")
}

// FramesQuery, if it is "true", asks an agent for a log that is [Multiplexed].
const FramesQuery = "frames"

// The media types of output: with what [Frames] writes, and as it is.
const (
	Multiplexed = "application/vnd.docker.multiplexed-stream"
	Raw         = "application/vnd.docker.raw-stream"
)

// The numbers of streams.
const (
	Stdout byte = 1
	Stderr byte = 2
)

// Frames makes each write one write to To, with Docker's header for a stream.
type Frames struct {
	To     io.Writer
	Stream byte
}

func (f Frames) Write(p []byte) (int, error) {
	frame := append(make([]byte, 0, 8+len(p)), f.Stream, 0, 0, 0)
	if _, err := f.To.Write(append(binary.BigEndian.AppendUint32(frame, uint32(len(p))), p...)); err != nil {
		return 0, err
	}
	return len(p), nil
}
