package compose

import (
	"io/fs"
	"net/netip"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
)

// Needs is what a project names outside its files, and so what has to be asked before it is translated.
type Needs struct {
	Paths   []string // absolute paths of bind mounts and devices
	Devices []string // CDI names
	// Ports are those that it publishes, or may.
	Ports []published.Port
	// Addresses are those that its services may get on LANs.
	Addresses []netip.Addr
}

// Site is all that a translation knows beside the project. Without a cluster it has only Files.
type Site struct {
	// Files is the file system of the machine that has the Compose files, from its root.
	Files fs.FS
	// Peers are those that run pods, sorted, also those that are away. It is empty if the peers could not be asked:
	// then nothing is known of paths, devices and ports. Local is the one on this machine, if there is one.
	Peers []string
	Local string
	// Gateway is the [GatewayAnnotation] that the project's namespace has.
	Gateway string
	// Paths says for each of Needs.Paths which peers have it. Devices does so for Needs.Devices. A peer that is away
	// has what it had at the last `up`.
	Paths   map[string]HostPath
	Devices map[string][]string
	// Created are those of Paths that no peer had at some `up`. The others are the user's, and are never created.
	Created []string
	// Homes say where the project has written to absolute paths so far.
	Homes Homes
	// Folders say what becomes of bind mounts.
	Folders Folders
	// Nodes are by name. They are known only if the user may list them.
	Nodes map[string]*v1.Node
	// API is where the living peers serve it. It is known only for a project with an internal network, and only if the
	// user may read it.
	API []netip.AddrPort
	// Granted are the ServiceAccounts, as NAMESPACE:NAME, whose docker.sock shows all projects. Neighbours are the pod
	// templates of other projects, each with its namespace; they are read only for a project with Traefik or its labels.
	// Both are known only if the user may list them.
	Granted    []string
	Neighbours []v1.PodTemplateSpec
	// LANs are the interfaces that workloads have on LANs, by NAMESPACE/NAME. They are read only for a project with a
	// macvlan, ipvlan or external network, and only if the user may list them.
	LANs map[string][]podoptions.LAN
	// Answering is the [facts.Peer.Answering] of all peers, for Needs.Addresses.
	Answering map[netip.Addr]string
	// Ports says by the name of a peer who has some of Needs.Ports there. A peer that was not asked is left out.
	Ports map[string]published.Machine
	// Services are those that the project has now. They are known only to `up`.
	Services []*v1.Service
	// KeepWrites: a file that is mounted for writing gets a claim. Otherwise each pod has a copy of the file, as suits
	// manifests and repositories.
	KeepWrites bool
	// Images are by the name of a service. One that is missing is not known, and runs by the name in the file.
	Images map[string]Image
	// Claims are those that the project's namespace has, by name; nil: that is not known. Data stays in the claim that
	// has it, however the files have been edited since.
	Claims map[string]*v1.PersistentVolumeClaim
	// Several says by the name of a Deployment whether its template is one for several replicas, or for a single one. One
	// that is missing gets what suits its number. Another template would replace its containers.
	Several map[string]bool
	// Guests are the services that get a pod of their own although they use the network of another, if their keys allow
	// it: see [podoptions.Sandbox.NetworkOf]. Others run in that service's pod.
	Guests map[string]bool
	// Mounted has, by the name of a workload, the claims that its template names.
	Mounted map[string][]string
	// EmptyDirs has, by the name of a Job, the volumes that are an emptyDir in it. Earlier versions made no claims for its
	// anonymous ones, and another template would run it again.
	EmptyDirs map[string][]string
	// PodSecurity is the label pod-security.kubernetes.io/enforce of the project's namespace, if that exists.
	PodSecurity string
	// RawSockets: the namespace allows them in spite of that level.
	RawSockets bool
	// WithoutTimeZone: the project is up, and no service mounts its machine's time zone. Under Pod Security, earlier
	// versions left such mounts out, and to add them would recreate containers whose files have not changed.
	WithoutTimeZone bool
	// Logins are the contents of imagePullSecrets, by the name of the Secret.
	Logins map[string][]byte
	// LoginAdvice says how the project gets a login that it lacks; empty: by `podman login`.
	LoginAdvice string
	// MissingAdvice goes on from the name of a file that Files lacks; empty: it does not exist, and is to be created.
	MissingAdvice string
}

// HostPath is what the peers have under one path, by the name of the peer. A peer that has nothing there is left out.
type HostPath map[string]facts.File

// Image is the image that a service runs.
type Image struct {
	Reference string   `json:"reference"`         // what its container names
	ID        string   `json:"id"`                // changes with the image's content
	Volumes   []string `json:"volumes,omitempty"` // the paths that it declares with VOLUME
	Ports     []int32  `json:"ports,omitempty"`   // the TCP ports that it declares with EXPOSE, sorted
	// Variables are the names that it sets with ENV, sorted.
	Variables []string `json:"variables,omitempty"`
	// Architectures are those on which it runs, as in the label kubernetes.io/arch. Empty: not known.
	Architectures []string `json:"architectures,omitempty"`
	// Login is the key of [Site.Logins] that its pods need; empty: none.
	Login string `json:"login,omitempty"`
}

// SeveralAnnotation is on a Deployment whose template is for several replicas, while it has one at most.
const SeveralAnnotation = "compose.rookery.io/several"
