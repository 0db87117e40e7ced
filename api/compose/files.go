package compose

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// RecordName is the ConfigMap that says whose a namespace is: RecordProjectKey has the project's name. It outlasts `down`, as
// the claims do.
const RecordName, RecordProjectKey = "compose-project", "project"

// RecordedName returns the project name from the data of the ConfigMap [RecordName]. The result is safe to put in a
// command that is suggested to root: a tenant can write anything to the ConfigMap, so RecordedName returns the namespace
// unless the stored name differs from it only by underscores.
func RecordedName(namespace string, data map[string]string) string {
	if name := data[RecordProjectKey]; strings.ReplaceAll(name, "_", "-") == namespace {
		return name
	}
	return namespace
}

// FilesName is the Secret, in a project's namespace, that has the [Files] of the last `up`. It outlasts `down`.
const FilesName = "compose-files"

// The keys of that Secret.
const (
	// FilesKey has the [Files] as JSON, and VersionKey their [Files.Version].
	FilesKey, VersionKey = "files.json", "version"
	// UnfinishedKey is there from the first change of an `up` to its last. It has the error, or is empty.
	UnfinishedKey = "unfinished"
	// BaselineKey is there while the files have an edit from the console that the project's directory may lack. It has
	// the [Baseline] of the last files that came from the directory, as JSON.
	BaselineKey = "baseline.json"
)

// ConsoleOrigin stands for the directory in the record of a project that was made in the console.
const ConsoleOrigin = "the console"

// Baseline has the SHA-256 of each file's text, by its name.
type Baseline map[string]string

// MaxFiles is how many bytes [Files] may have as JSON. A Secret holds 1 MiB.
const MaxFiles = 900 << 10

// Files are what a project is made from, as text: the part of its directory that can be edited in a browser.
type Files struct {
	Files []File `json:"files"`
	// Compose are the names of the Compose files, as for -f. None: those that `docker compose` would find.
	Compose  []string `json:"compose,omitempty"`
	Profiles []string `json:"profiles,omitempty"`
}

// File is one of [Files].
type File struct {
	// Name is its path below the project's directory.
	Name       string `json:"name"`
	Text       string `json:"text"`
	Executable bool   `json:"executable,omitempty"`
}

// Version changes with the files.
func (f Files) Version() string { return fmt.Sprintf("%.8x", sha256.Sum256(f.JSON())) }

// Baseline returns the digests of the files.
func (f Files) Baseline() Baseline {
	digests := Baseline{}
	for _, file := range f.Files {
		digests[file.Name] = fmt.Sprintf("%x", sha256.Sum256([]byte(file.Text)))
	}
	return digests
}

// Find returns the file of a name.
func (f Files) Find(name string) (_ File, found bool) {
	if i := slices.IndexFunc(f.Files, func(file File) bool { return file.Name == name }); i >= 0 {
		return f.Files[i], true
	}
	return File{}, false
}

// JSON is the value of [FilesKey].
func (f Files) JSON() []byte {
	text, _ := json.Marshal(f) // strings cannot fail
	return text
}

// Validate says why the files cannot be stored, or be written into one directory.
func (f Files) Validate() error {
	if size := len(f.JSON()); size > MaxFiles {
		return fmt.Errorf("the files have %d KiB, and a project keeps %d KiB: put the large ones into an image or a volume",
			size>>10, MaxFiles>>10)
	}
	has := map[string]bool{}
	for _, file := range f.Files {
		if !fs.ValidPath(file.Name) || file.Name == "." {
			return fmt.Errorf("%q is not a path below the project's directory: "+
				"write it as nginx.conf or conf/site.conf", file.Name)
		}
		if has[file.Name] {
			return fmt.Errorf("two files are called %s: rename one", file.Name)
		}
		has[file.Name] = true
	}
	for _, file := range f.Files {
		for dir := path.Dir(file.Name); dir != "."; dir = path.Dir(dir) {
			if has[dir] {
				return fmt.Errorf("%s is a file, so it cannot be the directory of %s: rename one", dir, file.Name)
			}
		}
	}
	for _, name := range f.Compose {
		if !has[name] {
			return fmt.Errorf("the Compose file %s is not among the files: add it", name)
		}
	}
	return nil
}
