package podoptions

import (
	"math"
	"path"
	"regexp"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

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

// nfsOption matches the options of nfs(5) that concern only the one mount and its server.
var nfsOption = regexp.MustCompile(`^(` +
	`r[ow]|soft|softerr|hard|a?sync|tcp|udp|fg|nosuid|nodev|noexec|defaults|_netdev|nofail|` +
	`(no)?(lock|ac|acl|cto|intr|atime|diratime|relatime|resvport|rdirplus|sharecache)|` +
	`(vers|nfsvers|minorversion|rsize|wsize|timeo|retrans|retry|port|mountport|mountvers|nconnect|` +
	`actimeo|ac(reg|dir)m(in|ax))=[0-9.]+|` +
	`(proto|mountproto|lookupcache|local_lock)=[a-z6]+|sec=(sys|none))$`)

// IsMountOption tells whether [Volume.MountOptions] may have the option.
func IsMountOption(option string) bool { return nfsOption.MatchString(option) }

func (o Volume) validate(at *field.Path, v *v1.Volume, containers []v1.Container) (errs field.ErrorList) {
	only := func(name, kinds string) {
		errs = append(errs, field.Forbidden(at.Child(name), "it is only for "+kinds))
	}
	claim := v.PersistentVolumeClaim != nil && !v.PersistentVolumeClaim.ReadOnly
	if len(o.FromImage) > 0 && !claim && v.Ephemeral == nil && v.EmptyDir == nil && (v.HostPath == nil || o.Optional) {
		only("fromImage", "a claim that is not readOnly, an emptyDir, and a hostPath that is not optional")
	}
	for _, name := range sorted(o.FromImage) {
		at, from := at.Child("fromImage").Key(name), o.FromImage[name]
		if !slices.ContainsFunc(containers, func(c v1.Container) bool { return c.Name == name }) {
			errs = append(errs, field.Invalid(at, name, "the pod has no such container"))
		} else if from != "" && !path.IsAbs(from) {
			errs = append(errs, field.Invalid(at, from, "must be an absolute path, or empty"))
		}
	}
	if o.Copy != nil && v.ConfigMap == nil && v.Secret == nil {
		only("copy", "a configMap and a secret")
	}
	if o.Copy != nil && max(o.Copy.UID, o.Copy.GID) > math.MaxInt32 {
		errs = append(errs, field.Invalid(at.Child("copy"), max(o.Copy.UID, o.Copy.GID), "uid and gid must be below 2^31"))
	}
	if o.Optional && v.HostPath == nil {
		only("optional", "a hostPath")
	}
	if len(o.MountOptions) > 0 && v.NFS == nil {
		only("mountOptions", "nfs")
	}
	for i, option := range o.MountOptions {
		if !IsMountOption(option) {
			errs = append(errs, field.Invalid(at.Child("mountOptions").Index(i), option,
				"a pod cannot have this option: use a PersistentVolume with mountOptions"))
		}
	}
	return errs
}
