// Package bundlerequest is what `rookery bundle` asks of the carried program that can render (cmd/delivery/bundlecmd).
// After an update the rookery of one version asks that of a later one, so fields may be added, and none changed.
package bundlerequest

// Verb, as rookery's only argument, makes it the carried program in Role. That reads a Request as JSON on its input.
const (
	Verb = "__bundle"
	Role = "bundle"
)

// Step is what to do.
type Step string

const (
	// Pack renders Inputs, writes what that has read to Archive if that is set, and prints Packed as JSON.
	Pack Step = "pack"
	// Diff prints what the files in Archive would change, Offer makes them the Source's next revision, and Follow prints
	// how that goes until it is good or has failed.
	Diff   Step = "diff"
	Offer  Step = "offer"
	Follow Step = "follow"
)

// Request is one step for a bundle.
type Request struct {
	Step Step `json:"step"`
	// Name is that of the bundle and its Source.
	Name   string `json:"name"`
	Serial int64  `json:"serial,omitempty"`
	Signer string `json:"signer,omitempty"`
	// Inputs are files and directories. Archive is a tar file, and Path what to render of it.
	Inputs  []string `json:"inputs,omitempty"`
	Archive string   `json:"archive,omitempty"`
	Path    string   `json:"path,omitempty"`
	// Variables and Secret are added to the Source's spec. Pack uses the variables to find images.
	Variables map[string]string `json:"variables,omitempty"`
	Secret    string            `json:"secret,omitempty"`
	// VariablesFrom, if not empty, replaces that list of the Source. Each is configmap/NAME or secret/NAME.
	VariablesFrom []string `json:"variablesFrom,omitempty"`
	// ClusterFlags are kubectl's, which name the cluster.
	ClusterFlags []string `json:"clusterFlags,omitempty"`
}

// Packed is the answer to Pack.
type Packed struct {
	Images   []string `json:"images,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Unknown says which images are not among Images, because their names are not known.
	Unknown string `json:"unknown,omitempty"`
}
