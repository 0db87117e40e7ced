package delivery

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/rundigitalplatform/rookery/internal/duration"
	"github.com/rundigitalplatform/rookery/internal/window"
)

var (
	gitURL      = regexp.MustCompile(`^((https?|ssh)://[^/\s]+/\S*|[^\s/@:]+@[^\s/]+:\S+)$`)
	gitPassword = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9+.-]*://[^/@]*:[^@]*@`)
	gitPort     = regexp.MustCompile(`^[a-z]+://(\[[^]]*\]|[^/@:]*)(:[0-9]+)?/`) // so an @ behind it is in the path
	gitCommit   = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)
)

func durationFields() []string { return []string{"interval", "timeout", "minReady"} }

// Normalize rewrites days and weeks in an object's durations as hours, which is all that metav1.Duration decodes.
func Normalize(object map[string]any) {
	spec, _ := object["spec"].(map[string]any)
	for _, name := range durationFields() {
		text, _ := spec[name].(string)
		if d, err := duration.Parse(text); err == nil && strings.ContainsAny(text, "dw") { // Admit reports the error
			spec[name] = d.String()
		}
	}
}

// Admit is [Source.Validate] for an object as the API has it, which fits the schema. old is nil at a creation. A spec
// that is stored already may be written again.
func Admit(object, old map[string]any) field.ErrorList {
	if old != nil && reflect.DeepEqual(object["spec"], old["spec"]) {
		return nil
	}
	spec, _ := object["spec"].(map[string]any)
	for _, name := range durationFields() { // the decoder would not name the field
		if text, ok := spec[name].(string); ok {
			if _, err := time.ParseDuration(text); err != nil {
				return field.ErrorList{field.Invalid(field.NewPath("spec", name), text, "write it as 30s, 1h30m or 1d")}
			}
		}
	}
	source, err := decode(object)
	if err != nil {
		return field.ErrorList{field.Invalid(field.NewPath("spec"), field.OmitValueType{}, err.Error())}
	}
	errs := source.Validate()
	if before, err := decode(old); err == nil && before.Spec.Bundle != nil && source.Spec.Bundle != nil {
		if was, is := before.Spec.Bundle.Serial, source.Spec.Bundle.Serial; is < was {
			why := fmt.Sprintf("the site has bundle %d, and takes no older one", was)
			errs = append(errs, field.Invalid(field.NewPath("spec", "bundle", "serial"), is, why))
		}
	}
	return errs
}

func decode(object map[string]any) (*Source, error) {
	data, err := json.Marshal(map[string]any{"metadata": object["metadata"], "spec": object["spec"]})
	if err != nil {
		return nil, err
	}
	source := &Source{}
	return source, json.Unmarshal(data, source)
}

// Validate returns what is wrong with the spec. The API refuses such a Source.
func (s *Source) Validate() (errs field.ErrorList) {
	spec, at := s.Spec, field.NewPath("spec")
	errs = spec.Origin.validate(at, s.Namespace)
	invalid := func(name string, value any, why ...string) {
		if len(why) > 0 {
			errs = append(errs, field.Invalid(at.Child(name), value, strings.Join(why, "; ")))
		}
	}
	if spec.Path != "" && !filepath.IsLocal(spec.Path) {
		invalid("path", spec.Path, "must be a relative path that stays inside the origin")
	}
	if spec.Every() < time.Second {
		invalid("interval", spec.Every().String(), "must be 1s or more")
	}
	if spec.Timeout.Duration < 0 {
		invalid("timeout", spec.Timeout.Duration.String(), "must not be negative")
	}
	if spec.MinReady != nil && spec.MinReady.Duration < 0 {
		invalid("minReady", spec.MinReady.Duration.String(), "must not be negative")
	}
	if spec.Window != "" {
		if _, err := window.Parse(spec.Window); err != nil {
			invalid("window", spec.Window, err.Error())
		}
	}
	invalid("serviceAccountName", spec.ServiceAccountName, validation.IsDNS1123Subdomain(spec.ServiceAccountName)...)
	if spec.SecretName != "" {
		invalid("secretName", spec.SecretName, validation.IsDNS1123Subdomain(spec.SecretName)...)
	}
	if spec.TargetNamespace != "" {
		invalid("targetNamespace", spec.TargetNamespace, validation.IsDNS1123Label(spec.TargetNamespace)...)
	}
	for i, from := range spec.VariablesFrom {
		if count(from.ConfigMap != "", from.Secret != "") != 1 {
			errs = append(errs, field.Required(at.Child("variablesFrom").Index(i), "name either a configMap or a secret"))
		}
	}
	return errs
}

func (o Origin) validate(at *field.Path, namespace string) (errs field.ErrorList) {
	switch {
	case count(o.Git != nil, o.OCI != nil, o.Directory != nil, o.Bundle != nil) != 1:
		return field.ErrorList{field.Required(at, "set exactly one of git, oci, directory and bundle")}
	case o.Git != nil:
		return o.Git.validate(at.Child("git"))
	case o.OCI != nil && (strings.Contains(o.OCI.Reference, "://") || !strings.Contains(o.OCI.Reference, "/")):
		const why = "must be HOST/REPOSITORY:TAG or HOST/REPOSITORY@DIGEST, without a scheme"
		return field.ErrorList{field.Invalid(at.Child("oci", "reference"), field.OmitValueType{}, why)}
	case o.Directory != nil:
		return o.Directory.validate(at.Child("directory"), namespace)
	}
	return nil
}

func (g *Git) validate(at *field.Path) (errs field.ErrorList) {
	switch { // the URL is not repeated: it may have a password
	case gitPassword.MatchString(g.URL) && !gitPort.MatchString(g.URL):
		errs = append(errs, field.Forbidden(at.Child("url"), "it has a password, which all who may view the namespace "+
			"could read: put username and password into the Secret of secretName"))
	case !gitURL.MatchString(g.URL):
		errs = append(errs, field.Invalid(at.Child("url"), field.OmitValueType{},
			"must be https://HOST/PATH, http://HOST/PATH, ssh://USER@HOST/PATH or USER@HOST:PATH"))
	}
	if count(g.Branch != "", g.Tag != "", g.Commit != "") > 1 {
		errs = append(errs, field.Forbidden(at, "set at most one of branch, tag and commit"))
	}
	if g.Commit != "" && !gitCommit.MatchString(g.Commit) {
		errs = append(errs, field.Invalid(at.Child("commit"), g.Commit, "must be a whole hash, as `git rev-parse` prints it"))
	}
	return errs
}

func (d *Directory) validate(at *field.Path, namespace string) (errs field.ErrorList) {
	if namespace != SiteNamespace {
		errs = append(errs, field.Forbidden(at, "only a Source in "+SiteNamespace+" may read a peer's files"))
	}
	if len(validation.IsDNS1123Label(d.Peer)) > 0 {
		errs = append(errs, field.Invalid(at.Child("peer"), d.Peer, "must be a name that `rookery peers` lists"))
	}
	if !filepath.IsAbs(d.Path) || filepath.Clean(d.Path) == "/" {
		errs = append(errs, field.Invalid(at.Child("path"), d.Path, "must be an absolute path below /"))
	}
	return errs
}

func count(facts ...bool) (n int) {
	for _, fact := range facts {
		if fact {
			n++
		}
	}
	return n
}
