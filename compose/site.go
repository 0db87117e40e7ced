package compose

import (
	"io/fs"

	"github.com/rundigitalplatform/rookery/published"
)

// Needs is what a project names outside its files, and so what has to be asked before it is translated.
type Needs struct {
	Paths   []string // absolute paths of bind mounts and devices
	Devices []string // CDI names
	// Ports are those that it publishes, or may.
	Ports []published.Port
}

// Site is all that a translation knows beside the project. Without a cluster it has only Files.
type Site struct {
	// Files is the file system of the machine that has the Compose files, from its root.
	Files fs.FS
	// Peers are those that run pods, sorted. Local is the one on this machine, if there is one.
	Peers []string
	Local string
	// Paths says for each of Needs.Paths which peers have it. Devices does so for Needs.Devices.
	Paths   map[string]HostPath
	Devices map[string][]string
	// Ports says by the name of a peer who has some of Needs.Ports there. A peer that was not asked is left out.
	Ports map[string]published.Machine
	// Images are by the name of a service. One that is missing is not known, and runs by the name in the file.
	Images map[string]Image
	// PodSecurity is the label pod-security.kubernetes.io/enforce of the project's namespace, if that exists.
	PodSecurity string
}

// HostPath is what the peers have under one path, by the name of the peer. A peer that has nothing there is left out.
type HostPath map[string]HostFile

// HostFile is what one peer has under a path.
type HostFile struct {
	Type    fs.FileMode `json:"type"`              // the type bits, with links followed
	Empty   bool        `json:"empty,omitempty"`   // a directory without entries
	Network bool        `json:"network,omitempty"` // on NFS, SMB or another file system that machines share
}

// Image is the image that a service runs.
type Image struct {
	Reference string   // what its container names
	ID        string   // changes with the image's content
	Volumes   []string // the paths that it declares with VOLUME
}
