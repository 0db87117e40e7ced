package alias

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"unicode"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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

// Name is [Set.Name] for who knows only one claim.
func Name(claim metav1.Object) string {
	c := Of(claim)
	return NewSet([]Claim{c}).Name(c.Key())
}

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
	return strings.TrimPrefix(cmp.Or(NewSet([]Claim{c})[c.Key()], c.Key()), c.Namespace+"/")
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

// word matches a name with all that would make it a part of a longer name or path, and with kubectl's kind before it.
var word = regexp.MustCompile(`(pvc )?[\w./-]*[\w/-]`)

// Mentions returns the namespace of each name in a text that may have an alias; "" for a name without one.
func Mentions(text string) (namespaces []string) {
	for _, name := range word.FindAllString(text, -1) {
		if namespace, _, qualified := strings.Cut(name, "/"); hashed.MatchString(name) && qualified {
			namespaces = append(namespaces, namespace)
		} else if hashed.MatchString(name) && strings.Contains(name, "-") { // else it is an ID
			namespaces = append(namespaces, "")
		}
	}
	return namespaces
}

// Text replaces the names of claims in a message. A command between backticks still works: only those of volumes and
// backups take an alias, and only one with its project.
func (s Set) Text(text string) string {
	if len(s) == 0 {
		return text
	}
	parts := strings.Split(text, "`")
	for i, part := range parts {
		isCommand := i%2 == 1
		if isCommand && !strings.Contains(part, "rookery volumes ") && !strings.Contains(part, "rookery backup ") {
			continue
		}
		parts[i] = word.ReplaceAllStringFunc(part, func(name string) string {
			if s[name] != "" {
				return s.Name(name)
			} else if isCommand || !hashed.MatchString(name) {
				return name
			}
			return cmp.Or(Quote(s.source(name)), name)
		})
	}
	return strings.Join(parts, "`")
}

// Texts is [Set.Text] in place.
func (s Set) Texts(texts ...*string) {
	for _, text := range texts {
		*text = s.Text(*text)
	}
}

// Lines is [Set.Text] for each, in a new slice.
func (s Set) Lines(lines []string) []string {
	lines = slices.Clone(lines)
	for i := range lines {
		s.Texts(&lines[i])
	}
	return lines
}

// source is that of the claims with a name in all namespaces; "": there is none, or they differ.
func (s Set) source(name string) (source string) {
	for key, alias := range s {
		if namespace, its, _ := strings.Cut(key, "/"); its == name {
			if alias = strings.TrimPrefix(alias, namespace+"/"); source != "" && source != alias {
				return ""
			}
			source = alias
		}
	}
	return source
}
