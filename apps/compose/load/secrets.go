package load

import (
	"maps"
	"regexp"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// These are narrower than the patterns by which the translation sorts a container's environment, because a match may
// lead to a warning: KEYCLOAK_PORT, AUTH_DOMAIN and PWD must not.
var (
	secretName = regexp.MustCompile(`(?i)(PASS(WORD|WD|PHRASE)?|SECRET|TOKEN|KEY|CREDENTIAL|SALT|PEPPER|JWT|PSK|DSN|` +
		`_PWD?|_PIN|_PAT|BASIC_?AUTH)S?\d*(_|$)|_AUTH$|WEBHOOK`)
	aboutSecret = regexp.MustCompile(`(?i)PUB(LIC)?_?KEY|BYPASS|_(FILE|PATH|DIR|FOLDER|LOCATION|PORT|HOST|DOMAIN|` +
		`\w*NAME|ID|IMAGE|TAG|VERSION|TYPE|SIZE|LENGTH|TTL|TIMEOUT|EXPIRY)$`)
	secretValue = regexp.MustCompile(`(?i)://[^/\s]*:\S+@|(pass(word|wd)?|secret|token)['"]*\s*=|PRIVATE KEY`)
	switchValue = regexp.MustCompile(`(?i)^(|[01]|true|false|yes|no|on|off|none)$`)
)

// LooksSecret reports whether a variable's name or value suggests a password, a token or a key.
func LooksSecret(name, value string) bool {
	return !switchValue.MatchString(value) &&
		(secretName.MatchString(name) && !aboutSecret.MatchString(name) || secretValue.MatchString(value))
}

func (o Options) isSecret(name, value string) bool {
	return LooksSecret(name, value) || o.Secret != nil && !switchValue.MatchString(value) && o.Secret(value)
}

// noteSecrets notes the secret variables in each key of the service, volume, network or config at path.
func (s *scanner) noteSecrets(path string, keys map[string]yaml.Node, in scope) {
	for key, node := range keys {
		used := types.Mapping{}
		s.texts(&node, func(name string) (string, bool) {
			value, set := in.environment[name]
			used[name] = value
			return value, set
		})
		if s.spend(0) != nil {
			return
		}
		maps.DeleteFunc(used, func(name, value string) bool { return !s.isSecret(name, value) })
		if len(used) > 0 {
			s.secrets[path+"."+key] = used.Merge(s.secrets[path+"."+key])
		}
	}
}
