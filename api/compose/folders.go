package compose

// How a project treats its bind mounts.
const (
	// LiveFolders are the data itself, as in Docker.
	LiveFolders = "live"
	// CopiedFolders: a relative path is copied into the cluster, and an absolute one stays with its machine.
	CopiedFolders = "copy"
)

// What else `up` can be told when the live folders are not those beside its files.
const (
	// ImportedFolders is LiveFolders, in which the files here replace those of the volumes.
	ImportedFolders = "import"
	// RemoteFolders leaves the project's data where it is, and ignores what is here.
	RemoteFolders = "remote"
)

// Folders is what was decided about a project's bind mounts. It is recorded, so that `up` makes the same plan elsewhere.
type Folders struct {
	Mode string `json:"mode,omitempty"` // "": as CopiedFolders
	Peer string `json:"peer,omitempty"` // that has them
	// Directory is the project's on that peer; "": an earlier version has not recorded it.
	Directory string `json:"directory,omitempty"`
	// Sources are by their relative or absolute path, as the files have it. Others are treated as in CopiedFolders.
	Sources map[string]Folder `json:"sources,omitempty"`
	// Common is [Plan.Common].
	Common string `json:"common,omitempty"`
	// Here: this is root on that peer.
	Here bool `json:"-"`
}

// Folder is the source of a bind mount, which is in a claim unless it Stays.
type Folder struct {
	// Top is the source that the claim stands for, and Sub the way from there to this one.
	Top string `json:"top,omitempty"`
	Sub string `json:"sub,omitempty"`
	// Borrowed is the claim, as NAMESPACE/NAME, if that is another project's. Top is empty then.
	Borrowed string `json:"borrowed,omitempty"`
	// Path is where Top is, or this source if it stays. File: that is no directory.
	Path string `json:"path"`
	File bool   `json:"file,omitempty"`
	// Stays says why it is not replicated, and what would change that.
	Stays string `json:"stays,omitempty"`
	// Overlaps: it stays, and has projects or a live folder, or is in one. So the same path on another peer has other files.
	Overlaps bool `json:"overlaps,omitempty"`
}
