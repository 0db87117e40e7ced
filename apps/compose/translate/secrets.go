package translate

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// secretUses is the value of [compose.SecretVariables].
type secretUses map[string]types.Mapping

func secretsOf(project *types.Project) secretUses {
	uses, _ := project.Extensions[compose.SecretVariables].(map[string]types.Mapping)
	return uses
}

// within tells whether a text has a part of a secret that one of the keys uses.
func (u secretUses) within(text string, keys ...string) bool {
	for _, key := range keys {
		for _, value := range u[key] {
			if slices.ContainsFunc(piecesOf(value), func(piece string) bool { return strings.Contains(text, piece) }) {
				return true
			}
		}
	}
	return false
}

// piecesOf returns what is left of a value in a command that has been split into words.
func piecesOf(value string) []string {
	pieces := strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(" \t\r\n'\"\\;&|<>", r) })
	if len(pieces) == 0 {
		return []string{value}
	}
	return pieces
}

// hide moves a text into a variable of the container's Secret, and returns its name.
func (s *service) hide(text string) string {
	if s.hidden == nil {
		s.hidden = types.MappingWithEquals{}
	}
	name := podoptions.SecretPrefix + strconv.Itoa(len(s.hidden)+1)
	s.hidden[name] = &text
	return name
}

// arguments are the words of a key for a container's command or args, in which the node expands the secret ones.
func (u secretUses) arguments(s *service, key string, words []string) []string {
	escaped := withoutExpansion(words)
	for i, word := range words {
		if u.within(word, s.key(key), s.key("pre_start")) {
			escaped[i] = "$(" + s.hide(word) + ")"
		}
	}
	return escaped
}

// hideHealthcheck moves the secrets of a health check into the container's environment.
func (t *translation) hideHealthcheck(s *service) {
	if s.HealthCheck == nil || len(s.HealthCheck.Test) < 2 {
		return
	}
	s.HealthCheck = new(*s.HealthCheck)
	switch test := s.HealthCheck.Test; {
	case len(test) > 2 || test[0] != podoptions.TestShell:
		s.HealthCheck.Test = append([]string{test[0]}, t.hideWords(s, "healthcheck", test[1:])...)
	case secretsOf(t.project).within(test[1], s.key("healthcheck")):
		s.HealthCheck.Test = []string{test[0], `eval "$` + s.hide(test[1]) + `"`}
	}
}

// hideHooks returns the hooks of a key with their secrets moved into the container's environment. A variable without a
// value gets the project's.
func (t *translation) hideHooks(s *service, key string, hooks []types.ServiceHook) []types.ServiceHook {
	hooks = slices.Clone(hooks)
	for i := range hooks {
		h := &hooks[i]
		h.Command, h.Environment = t.hideWords(s, key, h.Command), maps.Clone(h.Environment).Resolve(t.project.Environment.Resolve)
		for _, name := range slices.Sorted(maps.Keys(h.Environment)) {
			value := h.Environment[name]
			if value != nil && *value != "" && (looksSecret(name, *value) || secretsOf(t.project).within(*value, s.key(key))) {
				h.Environment[name] = new(t.refer(s, key, *value))
			}
		}
	}
	return hooks
}

func (t *translation) hideWords(s *service, key string, words []string) []string {
	words = slices.Clone(words)
	for i, word := range words {
		if secretsOf(t.project).within(word, s.key(key)) {
			words[i] = t.refer(s, key, word)
		}
	}
	return words
}

// refer hides a text, and returns the reference that stands for it in a health check or a hook.
func (t *translation) refer(s *service, key, text string) string {
	t.requireHiding(s, key)
	return "$(" + s.hide(text) + ")"
}

// requireHiding refuses a key with a secret while a peer could not resolve the reference that replaces it.
func (t *translation) requireHiding(s *service, key string) {
	for _, peer := range t.site.Peers {
		if node := t.site.Nodes[peer]; node != nil && !slices.Contains(node.Status.DeclaredFeatures, podoptions.SecretsFeature) {
			t.refuse(s.key(key), "it has a secret, which the version of %s cannot hide from viewers: upgrade all peers first", peer)
			return
		}
	}
}

// reportSecrets names the secret variables whose values the finished plan has outside of its Secrets.
func (t *translation) reportSecrets() {
	uses := maps.Clone(secretsOf(t.project))
	for name := range t.project.DisabledServices {
		maps.DeleteFunc(uses, func(key string, _ types.Mapping) bool { return strings.HasPrefix(key, "services."+name+".") })
	}
	var public []byte
	for _, object := range t.plan.Objects {
		if _, secret := object.(*v1.Secret); !secret && len(uses) > 0 {
			public = append(public, unescapedJSON(object)...)
		}
	}
	isPublic := func(piece string) bool { return bytes.Contains(public, bytes.Trim(unescapedJSON(piece), `"`)) }
	for key, variables := range uses {
		switch key[strings.LastIndex(key, ".")+1:] {
		case "command", "entrypoint", "environment", "healthcheck", "pre_start", "post_start", "pre_stop", "content", "build", "env_file":
			continue
		}
		for name, value := range variables {
			if isPublic(slices.MaxFunc(piecesOf(value), func(a, b string) int { return len(a) - len(b) })) {
				t.warn(key, "viewers of the namespace can read the value of %s here: take it out of this key, unless they may know it", name)
			}
		}
	}
}

// unescapedJSON has no backslashes, so that a string looks the same within an annotation that is JSON itself.
func unescapedJSON(value any) []byte {
	text, _ := json.Marshal(value) // strings and Kubernetes' objects cannot fail
	return bytes.ReplaceAll(text, []byte(`\`), nil)
}
