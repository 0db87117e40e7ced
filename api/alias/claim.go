// Package alias names claims as their Compose files do: wiki/./data stands for the claim wiki/data-a324e8560d.
// [Resolve] finds the claim of what a user has typed, and whoever writes a message takes the alias from the claim
// ([Name]), from its volume ([OfVolume]) or from a [Set]. Whoever may edit a claim chooses its alias, so an alias is only
// text, and never leads out of its namespace.
package alias

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/api/replica"
)

const (
	// KindLabel says what a claim of a Compose project stands for: one of the kinds below.
	KindLabel = "compose.rookery.io/claim"
	// SourceAnnotation has the claim's name in the Compose files: the name that Docker gives a named volume, SERVICE:PATH
	// of an anonymous volume, or the path of a directory or file, relative to the project's directory.
	SourceAnnotation = "compose.rookery.io/source"
)

// The values of [KindLabel].
const (
	Named     = "named"
	Anonymous = "anonymous" // also for a VOLUME of the image
	Directory = "directory" // for a bind mount such as ./data
	File      = "file"      // for a bind mount such as ./app.db
	Copy      = "copy"      // for one version of a directory that is only read; no service writes to it
)

// hashed matches the name of a claim that Compose has made up. Only that of a replica does not end in its hash.
var hashed, endsInHash = regexp.MustCompile(`(^|-)[0-9a-f]{10}(-[0-9]{1,3})?$`), regexp.MustCompile(`(^|-)[0-9a-f]{10}$`)

// Possible tells whether a claim of that name, or NAMESPACE/NAME, may have an alias.
func Possible(name string) bool { return hashed.MatchString(name) }

// Claim has all names of a claim.
type Claim struct {
	Namespace, Name string
	// Source is what the Compose file calls it: ./data, /srv/data, wiki_db, or db:/var/lib/mysql for an anonymous
	// volume, which is db-2:/var/lib/mysql for the second replica. It is empty for other claims.
	Source   string
	Folder   string   // the absolute path of its live folder
	File     bool     // Source is a single file
	Services []string // that mount it
}

// Of reads the names that a claim states, which are all but Services.
func Of(claim metav1.Object) Claim {
	c := Claim{Namespace: claim.GetNamespace(), Name: claim.GetName()}
	switch source := claim.GetAnnotations()[SourceAnnotation]; claim.GetLabels()[KindLabel] {
	case Named, Anonymous:
		if c.Source = source; claim.GetAnnotations()[replica.NumberAnnotation] != "" {
			c.Source = strings.Replace(source, ":", "-"+claim.GetAnnotations()[replica.NumberAnnotation]+":", 1)
		}
	case Directory, File, Copy:
		if source == "" || !endsInHash.MatchString(c.Name) { // it was restored beside the claim of that path
			break
		}
		c.Source, c.Folder = path.Clean(source), folder.StatusOf(claim).Path
		c.File = claim.GetLabels()[KindLabel] == File
		if c.Source != "." && filepath.IsLocal(c.Source) {
			c.Source = "./" + c.Source
		}
	}
	return c
}

// Key is NAMESPACE/NAME.
func (c Claim) Key() string { return c.Namespace + "/" + c.Name }

// IsPath tells what cannot be the name of a claim, a volume or a service.
func IsPath(ref string) bool { return strings.HasPrefix(ref, ".") || strings.HasPrefix(ref, "/") }

// Namespace is that of a project with a short name.
func Namespace(project string) string { return strings.ReplaceAll(project, "_", "-") }

// volumeKey is the key of a volume in the file, if Docker's name for it is PROJECT_KEY.
func (c Claim) volumeKey() string {
	if n := len(c.Namespace); len(c.Source) > n && c.Source[n] == '_' && Namespace(c.Source[:n]) == c.Namespace {
		return c.Source[n+1:]
	}
	return ""
}

// Match is a claim, or a file or directory in it.
type Match struct {
	Claim
	Path string // "": all of the claim
}

// Resolve returns what ref may stand for among the claims of one namespace: a claim's name, a Source, a volume's key in
// the file, a path in a Folder, or a service. All but a service may be followed by a path. A claim's name goes first.
func Resolve(all []Claim, ref string) (found []Match) {
	add := func(c Claim, top string) {
		if sub, in := below(top, ref); in && !slices.ContainsFunc(found, func(m Match) bool { return m.Name == c.Name }) {
			found = append(found, Match{c, sub})
		}
	}
	if !IsPath(ref) {
		for _, c := range all {
			add(c, c.Name)
		}
		if len(found) > 0 {
			return found
		}
	}
	for _, c := range all {
		switch {
		case IsPath(ref) && IsPath(c.Source):
			add(c, c.Source)
			add(c, c.Folder)
		case IsPath(ref):
		case slices.Contains(c.Services, ref):
			found = append(found, Match{Claim: c})
		case c.Source != ".": // in which every mistyped name would be a file
			add(c, c.Source)
			add(c, c.volumeKey())
		}
	}
	return slices.DeleteFunc(slices.Clone(found), func(m Match) bool { // the innermost claim has the file
		return slices.ContainsFunc(found, func(other Match) bool { return len(other.Path) < len(m.Path) })
	})
}

// below returns the way from top to a path, if that is top or in it.
func below(top, name string) (sub string, in bool) {
	sub, err := filepath.Rel(top, name)
	if top == "" || name == "" || err != nil || !filepath.IsLocal(sub) {
		return "", false
	} else if sub == "." {
		return "", true
	}
	return sub, true
}
