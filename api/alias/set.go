package alias

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
)

// Set has the aliases of claims, by NAMESPACE/NAME. Each is PROJECT/SOURCE, which every verb takes in any directory.
// Only a claim whose name has a hash has one. The nil Set has none.
type Set map[string]string

// NewSet leaves out a Source that would not lead back to its claim, or is unfit for a line of text.
func NewSet(all []Claim) Set {
	namespaces, s := map[string][]Claim{}, Set{}
	for _, c := range all {
		namespaces[c.Namespace] = append(namespaces[c.Namespace], c)
	}
	unfit := func(r rune) bool {
		return !unicode.IsPrint(r) || r == unicode.ReplacementChar || strings.ContainsRune("`\"\\,", r)
	}
	const longest = 200
	for _, c := range all {
		if !hashed.MatchString(c.Name) || len(c.Source) > longest || strings.ContainsFunc(c.Source, unfit) {
			continue
		}
		if found := Resolve(namespaces[c.Namespace], c.Source); len(found) == 1 && found[0].Name == c.Name && found[0].Path == "" {
			s[c.Key()] = c.Namespace + "/" + c.Source
		}
	}
	return s
}

// All is [Of] for a lister's claims.
func All(claims []*v1.PersistentVolumeClaim) (all []Claim) {
	for _, claim := range claims {
		all = append(all, Of(claim))
	}
	return all
}

// WithDeleted adds a claim, given as NAMESPACE/NAME and with the manifest of its kept data, unless all has it.
func WithDeleted(all []Claim, key, manifest string) []Claim {
	var claim v1.PersistentVolumeClaim
	if slices.ContainsFunc(all, func(c Claim) bool { return c.Key() == key }) || json.Unmarshal([]byte(manifest), &claim) != nil {
		return all // an earlier version has kept no manifest
	}
	claim.Namespace, claim.Name, _ = strings.Cut(key, "/")
	return append(all, Of(&claim))
}

// Name is how a claim, given as NAMESPACE/NAME, is shown: as one word for a shell.
func (s Set) Name(key string) string { return Quote(cmp.Or(s[key], key)) }

// In is [Set.Name] for a claim as a namespace refers to it, in a sentence about that namespace. Only from
// the namespace "" is it fit for a command.
func (s Set) In(namespace, ref string) string {
	return Quote(strings.TrimPrefix(cmp.Or(s[claimref.Key(ref, namespace)], ref), namespace+"/"))
}

// AllIn is [Set.In] for each.
func (s Set) AllIn(namespace string, refs []string) (names []string) {
	for _, ref := range refs {
		names = append(names, s.In(namespace, ref))
	}
	return names
}

// Quoted is for a message of Kubernetes about a pod, which has the names of claims in double quotes and knows no alias.
func (s Set) Quoted(namespace, message string) string {
	for key := range s {
		if name, own := strings.CutPrefix(key, namespace+"/"); own {
			message = strings.ReplaceAll(message, `"`+name+`"`, `"`+strings.TrimPrefix(s[key], namespace+"/")+`"`)
		}
	}
	return message
}

// Alone is the Set for who knows only one claim.
func Alone(claim metav1.Object) Set { return NewSet([]Claim{Of(claim)}) }

// Name is [Set.Name] of a claim.
func Name(claim metav1.Object) string { return Alone(claim).Name(Of(claim).Key()) }

// Called is [Name] with a noun: folder, file or volume for what a Compose file declares, and otherwise claim.
func Called(claim metav1.Object) string {
	switch c := Of(claim); {
	case c.Source == "":
		return "claim " + c.Key()
	case c.File:
		return "file " + Name(claim)
	case IsPath(c.Source):
		return "folder " + Name(claim)
	}
	return "volume " + Name(claim)
}

// InProject is [Name] without the project, for lines that are about one.
func InProject(claim metav1.Object) string {
	c := Of(claim)
	return strings.TrimPrefix(cmp.Or(Alone(claim)[c.Key()], c.Key()), c.Namespace+"/")
}

// Quote makes a text one word for a shell.
func Quote(text string) string {
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_./:@+=-", r)
	}
	if !strings.ContainsFunc(text, special) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
