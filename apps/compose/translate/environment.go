package translate

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// maxVariable is the most bytes that Linux starts a program with in one NAME=value (MAX_ARG_STRLEN).
const maxVariable = 128<<10 - 1

var (
	// secretName errs towards secrecy: a harmless value in a Secret works all the same.
	secretName = regexp.MustCompile(`(?i)PASS|PWD|SECRET|TOKEN|KEY|CREDENTIAL|PRIVATE|AUTH|SALT|PEPPER|COOKIE|WEBHOOK|` +
		`LICEN[CS]E|CLAIM|HASH|DSN|JWT|PSK|(^|_)(PW|PIN|PAT)(_|$)`)
	// secretValue finds a URL with a password, a connection string or JSON with one, and a private key.
	secretValue = regexp.MustCompile(`(?i)://[^/\s]*:\S+@|(pass(word|wd)?|pwd|secret|token|key)['"\]]*\s*[=:]|PRIVATE KEY`)
)

// setEnvironment gives the container its variables. Those that look secret are in a Secret, and so are all of a service
// with an env_file, which is where people keep what they do not publish. The Secret's name changes with its content.
func (t *translation) setEnvironment(s *service) {
	if missing, _ := t.project.Extensions[compose.MissingEnvFiles].(map[string]string); missing[s.Name] != "" {
		t.refuse(s.key("env_file"), "env file %s not found: create it, or set `required: false`", missing[s.Name])
	}
	s.options.UnsetEnv = nil
	secret := &v1.Secret{Immutable: new(true), Data: map[string][]byte{}}
	content, size := []string{t.plan.Namespace}, 0
	var references []*v1.SecretKeySelector
	all := types.MappingWithEquals{}.OverrideBy(s.Environment).OverrideBy(s.hidden)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		value := all[name]
		if value == nil && slices.Contains(t.site.Images[s.Name].Variables, name) {
			s.options.UnsetEnv = append(s.options.UnsetEnv, name)
		}
		if value == nil || !t.checkVariable(s, name, *value) { // nil: it was to be passed on, and is not set
			continue
		}
		variable := v1.EnvVar{Name: name}
		if *value != "" && (len(s.EnvFiles) > 0 || looksSecret(name, *value) ||
			secretsOf(t.project).within(*value, s.key("environment"), s.key("pre_start"))) {
			from := &v1.SecretKeySelector{Key: name}
			if len(validation.IsConfigMapKey(name)) > 0 {
				from.Key = stableLabel(name)
			}
			secret.Data[from.Key], variable.ValueFrom = []byte(*value), &v1.EnvVarSource{SecretKeyRef: from}
			references, content, size = append(references, from), append(content, name, *value), size+len(*value)
		} else {
			variable.Value = withoutExpansion([]string{*value})[0]
		}
		s.container.Env = append(s.container.Env, variable)
	}
	if len(references) == 0 {
		return
	}
	if size > v1.MaxSecretSize {
		t.refuse(s.key("environment"), "its values have %d bytes, and a Secret holds 1 MiB: mount the large ones as files", size)
	}
	secret.ObjectMeta = t.metaFor(s.pod, suffixed(s.container.Name, "env-"+hashOf(content...)))
	for _, from := range references {
		from.Name = secret.Name
	}
	t.add(secret)
}

// looksSecret also holds for bytes that are not text, which only a Secret can keep.
func looksSecret(name, value string) bool {
	return secretName.MatchString(name) || secretValue.MatchString(value) || !utf8.ValidString(value)
}

// checkVariable tells whether a container can have the variable, and reports it if not.
func (t *translation) checkVariable(s *service, name, value string) bool {
	switch key := s.key("environment"); {
	case name == "":
		t.warn(key, "a variable without a name is left out")
	case len(validation.IsRelaxedEnvVarName(name)) > 0:
		t.refuse(key, "the name %q has a character that is not printable ASCII, or is =: rename the variable", name)
	case strings.Contains(value, "\x00"):
		t.refuse(key, "%s has a NUL character, which no variable can hold", name)
	case len(name)+len("=")+len(value) > maxVariable:
		t.refuse(key, "%s has %d bytes, and Linux allows 128 KiB: mount it as a file", name, len(value))
	default:
		return true
	}
	return false
}
