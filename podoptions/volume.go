package podoptions

// Volume are the options of one volume of a pod.
type Volume struct {
	// FromImage fills a volume that is empty from a container's image, before that container starts: with the files,
	// the owner and the mode that the image has at a path. It has that path by the name of the container. With an empty
	// path, or one that the image lacks, the volume only gets the mode 0755.
	FromImage map[string]string `json:"fromImage,omitempty"`
	// Copy gives the pod a private copy of a ConfigMap or Secret.
	Copy *Copy `json:"copy,omitempty"`
	// Optional leaves out the mounts of a hostPath that the machine lacks.
	Optional bool `json:"optional,omitempty"`
	// MountOptions are those of an nfs volume, such as nfsvers=4.1.
	MountOptions []string `json:"mountOptions,omitempty"`
}

// Copy is a pod's private copy of the files of a ConfigMap or Secret. It is made once and does not follow the object.
// Containers can write to it unless their mount is read-only. It is in memory, and ends with the pod or a reboot.
type Copy struct {
	// UID and GID own the files.
	UID uint32 `json:"uid,omitempty"`
	GID uint32 `json:"gid,omitempty"`
	// Unpack names a file of the volume that is a tar archive, compressed with gzip, of at most [MaxUnpacked] bytes.
	// The copy has its directories, files and symbolic links instead, with their own owners and modes.
	Unpack string `json:"unpack,omitempty"`
}

// MaxUnpacked is the size of the largest tar archive that [Copy.Unpack] takes, without its compression.
const MaxUnpacked = 8 << 20
