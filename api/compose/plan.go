package compose

import (
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"
)

// Plan is a project as objects of the API.
type Plan struct {
	Project   string // as Compose names it
	Namespace string
	// Objects have their kind, namespace and labels, and are in the order in which they are applied: the Namespace
	// first, workloads last, each after those that it depends on.
	Objects []runtime.Object
	// Services are in the order of their workloads.
	Services []Service
	// Fills are the claims that begin with the files of a directory.
	Fills []Fill
	// Creates has the peer on which each absolute path is created that none has.
	Creates map[string]string
	// Homes are those of the site, with what this plan adds and moves.
	Homes Homes
	// Common is the claim by which the project's volumes are one group; "": none is needed.
	Common string
	// Ties say what keeps services on one machine, and so from surviving it.
	Ties []string
	// Ineffective are the services that run, and cannot do their job without control of Docker.
	Ineffective []string
	// Unreached name the addresses and networks at which the files expect services, and at which none answers.
	Unreached []string
	// OnLAN are the addresses that services have on LANs, in the order of the services.
	OnLAN    []LANAddress
	Findings []Finding
}

// LANAddress is a service's own address on a macvlan or ipvlan network.
type LANAddress struct {
	Service string
	Network string // Docker's name for it
	Address netip.Addr
	Gateway netip.Addr // zero: there is none
}

// LANAdvice says how the services of an external network get onto the LAN.
const LANAdvice = "An administrator gets them there by an ipv4_address in the peers' subnet, or by writing the network's " +
	"driver, parent and subnet in place of external"

// OnNetwork is the entry of [Plan.Unreached] for a network that Docker has on the LAN.
func OnNetwork(name string) string { return "its addresses on the network " + name }

// Service says where a service of the file runs. Services that share a network namespace share a workload.
type Service struct {
	Name      string // as in the file
	Kind      string // Deployment, DaemonSet or Job
	Workload  string
	Container string
}

// Fill is a claim that is filled once from Source, a directory or file of this machine, before any pod uses it.
type Fill struct {
	Claim  string
	Source string // absolute
	Path   string // of the first key that mounts it, for a finding
	// ReadOnly: no service writes to it.
	ReadOnly bool
	// Live: Source goes on showing the claim. File: it is no directory then.
	Live, File bool
	// Follows: Source is a file whose edits are sent to the claim. Edit, if not nil, is one that is still to be sent.
	Follows bool
	Edit    *FileEdit
	// Unnamed: the files mount only parts of Source, which is known from the claim. A tenant may have written that, so
	// it is compared, and never copied.
	Unnamed bool
	// Owners, if not nil, changes the owners of the files to those that a rootless container saw.
	Owners *Owners
}

// FileEdit is new content for the file of an [alias.File]. It applies only if the file still has this ETag.
type FileEdit struct {
	Content []byte
	ETag    string
}

// Severity says what a finding means for `up`.
type Severity int

// The severities, from the lowest.
const (
	Note    Severity = iota // kept, in a way that the user should know of
	Warning                 // not kept, and harmless
	Refusal                 // cannot be kept: nothing is applied
)

// Finding is what a translation has to say about one key.
type Finding struct {
	Severity Severity
	Path     string // of the key, such as services.web.ports; "" for the whole project
	Message  string // what happens, and what to do
	// Lacks is the right for lack of which it is refused, if that is known.
	Lacks Right `json:",omitempty"`
	// PortHolder is the other namespace that publishes the port which it is about, if there is one.
	PortHolder string `json:",omitempty"`
	// Against is the service with which the service of Path conflicts. The finding holds only if both have containers.
	Against string `json:",omitempty"`
}

// Right is something that only an administrator may do or allow.
type Right string

// The rights.
const (
	RightToPublish Right = "publish" // ports on the peers
	RightToFill    Right = "fill"    // a volume with the files of a folder
)

func (f Finding) String() string { return strings.TrimPrefix(f.Path+": "+f.Message, ": ") }
