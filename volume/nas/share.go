// Package nas gives pods directories of NFS and SMB shares. It reads StorageClasses and volumes, mounts shares with the
// machine's mount.nfs and mount.cifs, makes and retires the directories of claims, and names shares that hang.
//
// A system call on a share may never return. So each runs in a goroutine that its caller stops waiting for, and no
// second one is started for that share meanwhile. The leader's controller makes directories; package mounts of the
// node mounts them, and never makes one. See docs/guides/nas.md.
package nas

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
)

// The provisioners of StorageClasses, which are also the CSI drivers that volumes name.
const (
	NFS = "nfs.rookery.io"
	SMB = "smb.rookery.io"
)

// Parameters of classes and attributes of volumes, with the names that csi-driver-nfs and csi-driver-smb give them.
const (
	serverKey, shareKey = "server", "share"
	sourceKey           = "source"
	subDirKey           = "subDir"
	optionsKey          = "mountOptions" // of a volume in a pod, which has no such field
)

// Drives tells whether a provisioner or a CSI driver is one of this package.
func Drives(name string) bool { return name == NFS || name == SMB }

// Holds tells whether a PersistentVolume has one of this package's drivers.
func Holds(pv *v1.PersistentVolume) bool { return pv.Spec.CSI != nil && Drives(pv.Spec.CSI.Driver) }

// OneNode tells whether access modes allow pods on only one node at a time.
func OneNode(modes []v1.PersistentVolumeAccessMode) bool {
	return !slices.Contains(modes, v1.ReadWriteMany) && !slices.Contains(modes, v1.ReadOnlyMany)
}

// Share is a directory of a server, and how to mount it.
type Share struct {
	Driver string // NFS or SMB
	Server string
	// Path is absolute. It is the export, or begins with the name of the SMB share.
	Path string
	// Dir is the volume's directory below Path; "": Path itself.
	Dir     string
	Options []string
	// Secret has the keys username, password and domain; nil: SMB is mounted as a guest.
	Secret *v1.SecretReference
}

// String is the share with its directory, as mount(8) takes it.
func (s Share) String() string {
	full := path.Join(s.Path, s.Dir)
	switch {
	case s.Driver == SMB:
		return "//" + s.Server + full
	case strings.Contains(s.Server, ":") && !strings.HasPrefix(s.Server, "["): // IPv6
		return "[" + s.Server + "]:" + full
	}
	return s.Server + ":" + full
}

// Root is the share without the volume's directory.
func (s Share) Root() Share {
	s.Dir = ""
	return s
}

// OfNFS is the share of a volume of the type nfs.
func OfNFS(source *v1.NFSVolumeSource, options []string) Share {
	return Share{Driver: NFS, Server: source.Server, Path: source.Path, Options: readOnly(options, source.ReadOnly)}
}

// Of is the share of a PersistentVolume that has the type nfs, or for which [Holds] is true.
func Of(pv *v1.PersistentVolume) (Share, error) {
	if pv.Spec.NFS != nil {
		return OfNFS(pv.Spec.NFS, pv.Spec.MountOptions), nil
	}
	if !Holds(pv) {
		return Share{}, fmt.Errorf("PersistentVolume %s is not on a share", pv.Name)
	}
	csi := pv.Spec.CSI
	s, err := parse(csi.Driver, csi.VolumeAttributes, pv.Spec.MountOptions, onDeleteKey, createdKey)
	if err != nil {
		return Share{}, fmt.Errorf("PersistentVolume %s: %w", pv.Name, err)
	}
	s.Options = readOnly(s.Options, csi.ReadOnly)
	if s.Driver == SMB {
		s.Secret = cmp.Or(csi.NodeStageSecretRef, csi.NodePublishSecretRef)
	}
	return s, nil
}

// InPod is a pod's own volume for an SMB share. secret is in the pod's namespace; "": there is none.
func InPod(source string, options []string, secret string) *v1.CSIVolumeSource {
	v := &v1.CSIVolumeSource{Driver: SMB, VolumeAttributes: map[string]string{sourceKey: source}}
	if len(options) > 0 {
		v.VolumeAttributes[optionsKey] = strings.Join(options, ",")
	}
	if secret != "" {
		v.NodePublishSecretRef = &v1.LocalObjectReference{Name: secret}
	}
	return v
}

// OfPod is the share of a pod's own volume with the driver [SMB]. Anybody who may create pods writes these, so the
// Secret is of the pod's namespace, and only options are allowed that concern the one mount.
func OfPod(namespace string, v *v1.CSIVolumeSource) (Share, error) {
	s, err := parse(SMB, v.VolumeAttributes, []string{v.VolumeAttributes[optionsKey]}, optionsKey)
	if err != nil {
		return Share{}, err
	}
	allowed := regexp.MustCompile(`^(` +
		`x-.*|r[ow]|soft|hard|a?sync|nosuid|nodev|noexec|defaults|_netdev|nofail|guest|seal|sign|mfsymlinks|nocase|nodfs|` +
		`ignorecase|dynperm|nohandlecache|nolease|nosharesock|nostrictsync|rwpidforward|forcemandatorylock|noblocksend|` +
		`(no)?(brl|perm|serverino|unix|posix|acl|user_xattr|forceuid|forcegid|mapchars|mapposix|intr|atime|diratime|` +
		`relatime|persistenthandles|resilienthandles)|` +
		`(uid|gid|file_mode|dir_mode|port|rsize|wsize|bsize|actimeo|acregmax|acdirmax|closetimeo|echo_interval)=[0-9]+|` +
		`vers=([0-9.]+|default)|cache=(strict|loose|none)|iocharset=[a-z0-9-]+|sec=(none|ntlmssp|ntlmv2|ntlm)i?|` +
		`(addr|ip)=[0-9a-fA-F.:]+)$`)
	for _, option := range s.Options {
		if !allowed.MatchString(option) {
			name, _, _ := strings.Cut(option, "=")
			return Share{}, fmt.Errorf("a pod cannot mount SMB with the option %s, or not with that value: "+
				"remove it, or use a PersistentVolume with mountOptions", name)
		}
	}
	s.Options = readOnly(s.Options, v.ReadOnly != nil && *v.ReadOnly)
	if ref := v.NodePublishSecretRef; ref != nil {
		s.Secret = &v1.SecretReference{Namespace: namespace, Name: ref.Name}
	}
	return s, nil
}

// parse reads the parameters of a class, or the attributes of a volume. others are keys that the caller reads.
func parse(driver string, given map[string]string, options []string, others ...string) (Share, error) {
	s := Share{Driver: driver, Server: given[serverKey], Path: given[shareKey], Dir: given[subDirKey]}
	known := append([]string{serverKey, shareKey, subDirKey}, others...)
	if driver == SMB {
		known = append([]string{sourceKey, subDirKey}, others...)
	}
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(known, key) {
			return Share{}, fmt.Errorf("%s has no parameter %q: there are %s", driver, key, strings.Join(known, ", "))
		}
	}
	if driver == SMB {
		rest, unc := strings.CutPrefix(strings.ReplaceAll(given[sourceKey], `\`, "/"), "//")
		s.Server, s.Path, _ = strings.Cut(rest, "/")
		// mount.cifs passes the source on among the options, where a comma would begin another one.
		if !unc || !isHost(s.Server) || path.Join("/", s.Path) == "/" || strings.Contains(s.Path+s.Dir, ",") {
			return Share{}, errors.New("write the source as //SERVER/SHARE, without a user name or a comma")
		}
	} else if !isHost(s.Server) || s.Path == "" {
		return Share{}, errors.New("give server the name or address of the NFS server, and share the path of its export")
	}
	s.Path = path.Join("/", s.Path)
	if s.Dir = strings.Trim(s.Dir, "/"); slices.Contains(strings.Split(s.Dir, "/"), "..") || strings.Contains(s.Dir, `\`) {
		return Share{}, fmt.Errorf("subDir %q must be a path within the share", s.Dir)
	}
	s.Options = strings.FieldsFunc(strings.Join(options, ","), func(c rune) bool { return c == ',' })
	for _, option := range s.Options {
		if name, _, _ := strings.Cut(option, "="); strings.HasPrefix(strings.ToLower(strings.TrimSpace(name)), "pass") ||
			strings.HasPrefix(name, "cred") || name == "user" || name == "username" {
			return Share{}, fmt.Errorf("the mount option %s is not allowed: put username and password into a Secret", name)
		}
	}
	return s, nil
}

func isHost(name string) bool {
	return name != "" && name[0] != '-' && !strings.ContainsAny(name, " \t\n,/@=")
}

func readOnly(options []string, is bool) []string {
	if is {
		return append(slices.Clone(options), "ro") // the last one counts
	}
	return options
}

// has tells whether one of the options has one of the names.
func (s Share) has(names ...string) bool {
	return slices.ContainsFunc(s.Options, func(option string) bool {
		name, _, _ := strings.Cut(option, "=")
		return slices.Contains(names, name)
	})
}

// ForGroup lets a pod's fsGroup write to an SMB share, whose files have the owner and mode that the mount gives them.
// Options that the volume has are kept. NFS has real owners, which are left as they are.
func (s Share) ForGroup(gid *int64) Share {
	if gid == nil || s.Driver != SMB || s.has("gid") {
		return s
	}
	s.Options = append([]string{fmt.Sprint("gid=", *gid), "file_mode=0775", "dir_mode=0775"}, s.Options...)
	return s
}

// overlaps tells whether one directory is, or is in, the other. The root of a share does not count as holding the
// directories of claims: a volume for all of it is how people look at them.
func (s Share) overlaps(other Share) bool {
	own, theirs := s.String()+"/", other.String()+"/"
	return strings.HasPrefix(theirs, own) || strings.HasPrefix(own, theirs) && len(theirs) > len(s.Root().String())+1
}
