// Package facts is what `rookery compose` asks the peers about their machines and images, and the client that asks it.
// Package peer/routes/site answers. Both the daemon and the command link it, so it must not import compose-go.
package facts

import (
	"io/fs"
	"net/netip"
	"time"

	"github.com/rundigitalplatform/rookery/api/published"
)

// Question is asked of all peers at once.
type Question struct {
	Paths   []string         `json:"paths,omitempty"`   // absolute
	Devices []string         `json:"devices,omitempty"` // CDI names
	Ports   []published.Port `json:"ports,omitempty"`
	Images  []string         `json:"images,omitempty"` // fully qualified references
	Room    bool             `json:"room,omitempty"`
	Disks   bool             `json:"disks,omitempty"`
	// Addresses are probed on the peer's LANs.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Logins are contents of imagePullSecrets, for [Image.Unlocked].
	Logins [][]byte `json:"logins,omitempty"`
}

// Peer is the answer of one peer that runs pods. The keys of its maps are those of the question.
type Peer struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
	// Away is why it has not answered.
	Away string `json:"away,omitempty"`
	// Folders and Borrows are always true. 0.5.0 needs them to give a project live folders.
	Folders bool `json:"folders,omitempty"`
	Borrows bool `json:"borrows,omitempty"`
	// Self marks the peer that has asked the others.
	Self bool `json:"self,omitempty"`

	Architecture string            `json:"architecture,omitempty"` // as GOARCH
	Paths        map[string]File   `json:"paths,omitempty"`        // without those that do not exist
	Devices      []string          `json:"devices,omitempty"`
	Ports        published.Machine `json:"ports,omitzero"`
	Images       map[string]Image  `json:"images,omitempty"` // without those that it lacks
	// Answering has the MAC addresses of those who answer for addresses, and are no pods. It is empty for the site's
	// address and those of Services, from their holder.
	Answering map[netip.Addr]string `json:"answering,omitempty"`
	// Room is how many bytes more its volumes may have, by their kind.
	Room map[string]int64 `json:"room,omitempty"`
	// DiskFault is why no container could start on it now, such as "the disk with its containers is full".
	DiskFault string `json:"diskFault,omitempty"`
	// Unknown has the paths, devices and images that it could not look up, with the reason. [Ports] is a key too.
	Unknown map[string]string `json:"unknown,omitempty"`
}

// Ports is the key of [Peer.Unknown] for all ports.
const Ports = "ports"

// Answered tells whether the peer has said anything about its machine.
func (p Peer) Answered() bool { return p.Away == "" }

// File is what one peer has under a path.
type File struct {
	Type    fs.FileMode `json:"type"`              // the type bits, with links followed
	Empty   bool        `json:"empty,omitempty"`   // a directory without entries
	Network bool        `json:"network,omitempty"` // on NFS, SMB or another file system that machines share
}

// Image is an image on one peer.
type Image struct {
	ID string `json:"id"`
	// Digest finds this image on every peer. It is its registry's, of the index if that is known; or else the ID.
	Digest string `json:"digest"`
	// Architectures are those for which Digest stands, sorted. Architecture is that of this very image.
	Architectures []string  `json:"architectures,omitempty"`
	Architecture  string    `json:"architecture,omitempty"`
	Created       time.Time `json:"created,omitzero"`
	Volumes       []string  `json:"volumes,omitempty"` // sorted
	Ports         []int32   `json:"ports,omitempty"`   // the TCP ports of EXPOSE, sorted
	// Variables are the names that it sets with ENV, sorted.
	Variables []string `json:"variables,omitempty"`
	// Private: it was pulled with a login, which pods need too.
	Private bool `json:"private,omitempty"`
	// Unlocked: it is private, and its registry has accepted one of [Question.Logins] for it.
	Unlocked bool `json:"unlocked,omitempty"`
	// Index is the digest of the index that it was pulled from, if this peer knows it. Loaded: it was not pulled.
	Index  string `json:"index,omitempty"`
	Loaded bool   `json:"loaded,omitempty"`
}

// Pull asks one peer to get an image.
type Pull struct {
	Ref  string `json:"ref"`
	From Source `json:"from"`
	// Login is the content of an imagePullSecret. It is tried if the registry gives nothing without one.
	Login []byte `json:"login,omitempty"`
	// Namespace and Secret name the imagePullSecret that will have Login.
	Namespace string `json:"namespace,omitempty"`
	Secret    string `json:"secret,omitempty"`
	// Logins take the place of Login and Secret for [Anywhere].
	Logins [][]byte `json:"logins,omitempty"`
	Keep   Keep     `json:"keep,omitzero"`
}

// Removal asks one peer to remove images that no workload needs. It keeps one that has another name than Names.
type Removal struct {
	IDs   []string `json:"ids"`
	Names []string `json:"names"` // fully qualified
}

// Removed is the answer to a [Removal].
type Removed struct {
	// Any: the peer had one of the images, and has removed it. Kept is why it has kept one.
	Any  bool   `json:"any,omitempty"`
	Kept string `json:"kept,omitempty"`
}

// Keep spares an image from garbage collection for 35 days, or until one is kept For the same with another Revision.
type Keep struct {
	For      string `json:"for"`
	Revision string `json:"revision"`
}

// Source says where a pull may get its image.
type Source string

// The sources of a pull.
const (
	Registry Source = "registry" // the image that the registry has now
	Peers    Source = "peers"    // an image of that name on another peer
	Anywhere Source = "anywhere" // the image of that name that the peer has, or else another peer, or else the registry
)
