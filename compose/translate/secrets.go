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

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/podoptions"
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
	name := "ROOKERY_SECRET_" + strconv.Itoa(len(s.hidden)+1)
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

// hideHealthcheck has the shell take a test with a secret from the environment. One without a shell stays as it is,
// because its image may have none.
func (u secretUses) hideHealthcheck(s *service) {
	h := s.HealthCheck
	if h != nil && len(h.Test) == 2 && h.Test[0] == podoptions.TestShell && u.within(h.Test[1], s.key("healthcheck")) {
		s.HealthCheck = new(*h)
		s.HealthCheck.Test = []string{h.Test[0], `eval "$` + s.hide(h.Test[1]) + `"`}
	}
}

// reportSecrets names the secret variables whose values the finished plan has outside of its Secrets.
func (t *translation) reportSecrets() {
	uses := maps.Clone(secretsOf(t.project))
	for name := range t.project.DisabledServices {
		maps.DeleteFunc(uses, func(key string, _ types.Mapping) bool { return strings.HasPrefix(key, "services."+name+".") })
	}
	for _, s := range t.services() {
		if test := s.options.Healthcheck.Test; len(test) == 2 && test[0] == podoptions.TestShell {
			delete(uses, s.key("healthcheck"))
		}
	}
	var public []byte
	for _, object := range t.plan.Objects {
		if _, secret := object.(*v1.Secret); !secret && len(uses) > 0 {
			public = append(public, unescapedJSON(object)...)
		}
	}
	isPublic := func(piece string) bool { return bytes.Contains(public, bytes.Trim(unescapedJSON(piece), `"`)) }
	for key, variables := range uses {
		advice := "take it out of this key, unless they may know it"
		switch key[strings.LastIndex(key, ".")+1:] {
		case "command", "entrypoint", "environment", "pre_start", "content", "build", "env_file":
			continue
		case "healthcheck":
			advice = "write the test as one string, or with CMD-SHELL"
		case "post_start", "pre_stop":
			advice = "put it into the service's environment, and have a shell read it as $$NAME"
		}
		for name, value := range variables {
			if isPublic(slices.MaxFunc(piecesOf(value), func(a, b string) int { return len(a) - len(b) })) {
				t.warn(key, "viewers of the namespace can read the value of %s here: %s", name, advice)
			}
		}
	}
}

// unescapedJSON has no backslashes, so that a string looks the same within an annotation that is JSON itself.
func unescapedJSON(value any) []byte {
	text, _ := json.Marshal(value) // strings and Kubernetes' objects cannot fail
	return bytes.ReplaceAll(text, []byte(`\`), nil)
}
