// Package bundle is the file that a site is packed in: the program, packages, images and manifests, with which a machine
// without any network becomes a peer that runs them, and by which it gets later versions. It packs, signs, reads and
// installs the file. Package apply below it brings one to a running site. docs/design/bundles.md describes the whole.
//
// A bundle is a tar file, compressed with zstd. Its first part lists the others, so that one that was cut off is known
// for what it is. In format 2 the list has their digests, so that its signature covers all.
package bundle

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	// plainFormat has manifests for kubectl and one archive of images. namedFormat is that of a bundle with a name.
	plainFormat, namedFormat = 1, 2

	infoPart      = "bundle.json"
	signaturePart = infoPart + ".minisig"
	// maxInfo is room for thousands of parts and layers, in bytes.
	maxInfo = 2 << 20
	// maxWindow is what zstd's own program takes without being asked for more. Bundles are written with 8 MiB.
	maxWindow = 128 << 20
)

// Program is the name of the part that is rookery itself. The others are below the directories.
const (
	Program   = "rookery"
	Packages  = "packages"
	Images    = "images"
	Manifests = "manifests"
	programs  = "programs" // for the other architectures
)

// ImageArchive is the name of the part that has all images in format 1. A bundle without images lacks it.
const ImageArchive = Images + "/images.tar"

// Files is the name of the part that is a tar file of what a named bundle's Source renders. It may be missing.
const Files = "files.tar"

// Info says what is in a bundle.
type Info struct {
	Format  int       `json:"format"`
	Made    time.Time `json:"made"`
	Version string    `json:"version"` // of the program in it
	Arch    string    `json:"arch"`    // that it is for, by Go's name
	Parts   []Part    `json:"parts"`
	// Digests are the names by digest of its images, by id, which their archive does not have. Earlier bundles have none.
	Digests map[string][]string `json:"digests,omitempty"`

	// Name is that of a series of bundles, and of their Source. Only format 2 has it, and the fields below.
	Name string `json:"name,omitempty"`
	// Serial grows in the series. Since is that of the bundle whose layers were left out, or 0.
	Serial int64 `json:"serial,omitempty"`
	Since  int64 `json:"since,omitempty"`
	// Key is the public key that has signed it, if any. Whether it is trusted is for the site to say.
	Key string `json:"key,omitempty"`
	// Architectures are all that it is for. Arch is the first.
	Architectures []string `json:"architectures,omitempty"`
	// Path is what to render of Files; empty: all.
	Path string `json:"path,omitempty"`
	// Images are all that the site needs, also those whose layers were left out.
	Images []Image `json:"images,omitempty"`
	// Unchanged are the earlier bundle's images, if this one only updates Rookery. The next one leaves their layers out.
	Unchanged []Image `json:"unchanged,omitempty"`
}

// OnlyProgram tells whether the bundle leaves the applications as they are.
func (i Info) OnlyProgram() bool {
	_, files := i.Part(Files)
	return !files && len(i.Images) == 0
}

// Part is a file of the bundle.
type Part struct {
	Name   string `json:"name"` // in the bundle, such as packages/x.deb
	Size   int64  `json:"size"`
	Digest string `json:"digest,omitempty"` // sha256:…; format 1 has none
	Path   string `json:"-"`                // of what Write reads
}

// Image is a container image for one architecture.
type Image struct {
	ID      string   `json:"id"` // the digest of its configuration
	Arch    string   `json:"arch"`
	Names   []string `json:"names,omitempty"`   // with registry and tag
	Digests []string `json:"digests,omitempty"` // its names by digest
	Layers  []string `json:"layers"`            // their digests without compression, the lowest first
}

// String is the name that a person knows the image by.
func (i Image) String() string { return slices.Concat(i.Names, i.Digests, []string{i.ID})[0] }

// BlobPart is the name of the part that has a layer or a configuration.
func BlobPart(digest string) string { return Images + "/" + strings.TrimPrefix(digest, "sha256:") }

// Part finds one by its name.
func (i Info) Part(name string) (Part, bool) {
	at := slices.IndexFunc(i.Parts, func(p Part) bool { return p.Name == name })
	if at < 0 {
		return Part{}, false
	}
	return i.Parts[at], true
}

// ProgramFor finds the part that is rookery for an architecture.
func (i Info) ProgramFor(arch string) (Part, bool) { return i.Part(i.programPart(arch)) }

// Programs are the architectures for which the bundle has rookery.
func (i Info) Programs() []string {
	return slices.DeleteFunc(i.AllArchitectures(), func(arch string) bool { _, ok := i.ProgramFor(arch); return !ok })
}

// AllArchitectures are those that it is for, in any format.
func (i Info) AllArchitectures() []string { return distinct([]string{i.Arch}, i.Architectures) }

func (i Info) programPart(arch string) string {
	if arch == i.Arch {
		return Program
	}
	return programs + "/" + arch
}

// ValidName is an error unless a bundle, and so a Source and its ServiceAccount, may be called so.
func ValidName(name string) error {
	if !regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`).MatchString(name) {
		return fmt.Errorf("%q is not a valid bundle name: use at most 63 lower-case letters, digits and hyphens", name)
	}
	return nil
}

// validate lets pass only what is safe as a file name and on a terminal, and has a digest.
func (i Info) validate() error {
	if i.Format < namedFormat {
		if i.Name != "" || i.Key != "" || len(i.Images)+len(i.Architectures) > 0 {
			return errors.New("its list has fields of another format")
		}
		if strings.ContainsFunc(i.Version+i.Arch, func(r rune) bool { return r < ' ' || r > '~' }) {
			return fmt.Errorf("its list has the version %q for %q", i.Version, i.Arch)
		}
		return nil
	}
	words := slices.Concat([]string{i.Version, i.Arch}, i.Architectures)
	var digests []string
	for _, part := range i.Parts {
		words, digests = append(words, part.Name), append(digests, part.Digest)
	}
	for _, image := range i.Images {
		words = append(append(append(words, image.Arch), image.Names...), image.Digests...)
		digests = append(append(digests, image.ID), image.Layers...)
	}
	for pattern, all := range map[string][]string{`^[!-~]+$`: words, `^sha256:[0-9a-f]{64}$`: digests} {
		valid := regexp.MustCompile(pattern)
		if at := slices.IndexFunc(all, func(s string) bool { return !valid.MatchString(s) }); at >= 0 {
			return fmt.Errorf("its list has %q where a name or a digest should be", all[at])
		}
	}
	if i.Serial < 1 {
		return fmt.Errorf("its serial number is %d", i.Serial)
	}
	return ValidName(i.Name)
}
