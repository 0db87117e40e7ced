package annotations

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/agext/levenshtein"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/internal/suggest"
)

// Metadata is that of an object, or of a template in it.
type Metadata struct {
	// Kind is that of the object, or of the objects that are made from the template.
	Kind string
	// Owner is the kind of the object that has the template; "": this is no template.
	Owner string
	// Path leads to it in a manifest, such as spec.template.metadata.
	Path                string
	Annotations, Labels map[string]string
}

// Warnings names the keys of m that are meant for Rookery and have no effect there, or an invalid value, each with its
// cure. Those that before has with the same value are passed over: whoever wrote them was told.
func Warnings(m, before Metadata, check Check) []string {
	return append(m.warnings(Annotation, m.Annotations, before.Annotations, check),
		m.warnings(Label, m.Labels, before.Labels, check)...)
}

func (m Metadata) warnings(field Field, keys, before map[string]string, check Check) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		if was, had := before[name]; had && was == keys[name] || !meantForUs(name) || m.ignores(name) {
			continue
		}
		// Users choose the names of networks and containers.
		if field == Label && (strings.HasPrefix(name, podoptions.NetworkLabel) || strings.Contains(name, replica.HaltedDomain) ||
			strings.HasPrefix(name, replica.RenewedPrefix)) {
			continue
		}
		if field == Annotation && strings.HasPrefix(name, podoptions.OrderPrefix) {
			if _, err := podoptions.ParseOrder(keys[name]); err != nil {
				all = append(all, fmt.Sprintf("%s.%ss[%s] has no effect: %v", m.Path, field, name, err))
			}
			continue
		}
		if why := m.problem(field, name); why != "" {
			all = append(all, fmt.Sprintf("%s.%ss[%s] has no effect: %s", m.Path, field, name, why))
		} else if err := m.invalid(name, keys[name], check); err != nil {
			all = append(all, fmt.Sprintf("%s.%ss[%s] has the invalid value %.40q: %v", m.Path, field, name, keys[name], err))
		}
	}
	return all
}

// ignores tells whether the user has asked not to hear of a key.
func (m Metadata) ignores(name string) bool {
	return slices.Contains(strings.Fields(strings.ReplaceAll(m.Annotations[ignoreAnnotations], ",", " ")), name)
}

// meantForUs is true for keys of rookery.io and its subdomains, and for a name of ours with a typo in that domain.
func meantForUs(name string) bool {
	domain, _, found := strings.Cut(strings.ToLower(name), "/")
	if !found || !strings.Contains(domain, "roo") && !strings.Contains(domain, "kery") {
		return false
	}
	if domain == "rookery.io" || strings.HasSuffix(domain, ".rookery.io") {
		return true
	}
	return slices.ContainsFunc(userKeys(), func(k key) bool {
		own, _, _ := strings.Cut(k.name, "/")
		return base(k.name) == base(name) &&
			(levenshtein.Distance(domain, own, nil) <= 2 || slices.Contains(strings.Split(domain, "."), "rookery"))
	})
}

// problem says why a key has no effect in m; "": it has one.
func (m Metadata) problem(field Field, name string) string {
	all := table()
	i := slices.IndexFunc(all, func(k key) bool { return k.name == name })
	if i < 0 {
		if near := nearest(name); near != "" {
			return fmt.Sprintf("Rookery has no such %s; did you mean %q?", field, near)
		}
		return fmt.Sprintf("Rookery has no such %s; its reference of annotations lists them all", field)
	}
	switch k := all[i]; {
	case !k.fits(m) && m.Owner != "" && k.fits(Metadata{Kind: m.Owner}):
		return fmt.Sprintf("move it from the template to metadata.%ss of the %s itself", k.field, m.Owner)
	case !k.fits(m):
		return fmt.Sprintf("it belongs in the %ss of %s", k.field, places(k.kinds))
	case k.field != field:
		return fmt.Sprintf("move it to %s.%ss", m.Path, k.field)
	}
	return ""
}

func (k key) fits(m Metadata) bool {
	if k.name == acceptProblems && m.Owner != "" && m.Kind == "Pod" {
		return false // the problems of pods are reported for their workload
	}
	return len(k.kinds) == 0 || slices.Contains(k.kinds, m.Kind) || slices.Contains(k.copiedTo, m.Kind)
}

// places lists kinds in a sentence.
func places(kinds []string) string {
	var all []string
	for _, kind := range kinds {
		switch kind {
		case "Pod":
			all = append(all, "a Pod or pod template")
		case "Ingress":
			all = append(all, "an Ingress")
		default:
			all = append(all, "a "+kind)
		}
	}
	return strings.Join(all, ", or ")
}

// nearest is the key for users that an unknown one was probably meant to be; "": none is near. Only what follows the
// slash is compared, so that a name in the wrong domain is found, too.
func nearest(name string) string {
	full := map[string]string{}
	for _, k := range slices.Backward(userKeys()) {
		full[base(k.name)] = k.name
	}
	return full[suggest.Nearest(base(name), slices.Sorted(maps.Keys(full)))]
}

// base is a key without its domain, in lower case.
func base(name string) string {
	_, rest, _ := strings.Cut(strings.ToLower(name), "/")
	return rest
}
