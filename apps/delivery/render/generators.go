package render

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"

	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// prepareGenerators gives generators copies of their inputs, since every other file that Kustomize reads is YAML.
func (k *kustomizeFiles) prepareGenerators(spec *types.Kustomization, dir string) error {
	var sources []types.KvPairSources
	for _, generator := range spec.ConfigMapGenerator {
		sources = append(sources, generator.KvPairSources)
	}
	for _, generator := range spec.SecretGenerator {
		sources = append(sources, generator.KvPairSources)
	}
	for _, source := range sources {
		for i, entry := range source.FileSources {
			key, file, hasKey := strings.Cut(entry, "=")
			if !hasKey {
				key, file = path.Base(entry), entry
			}
			content, err := k.generatorInput(dir, file, false)
			if err != nil {
				return err
			}
			source.FileSources[i] = reference.ReplaceAllString(key, "unknown") + "=" + k.generate(dir, content)
		}
		for i, file := range source.EnvSources {
			content, err := k.generatorInput(dir, file, true)
			if err != nil {
				return err
			}
			source.EnvSources[i] = k.generate(dir, content)
		}
	}
	return nil
}

// generatorInput returns a file, or nothing if only the site can read it.
func (k *kustomizeFiles) generatorInput(dir, file string, isEnv bool) ([]byte, error) {
	if remoteURL.MatchString(file) {
		return nil, errOnlyResources
	} else if k.unknown(file) {
		k.useAlternatives(path.Join(dir, file))
		return nil, nil
	}
	in, err := k.load(joinUnlessAbsolute(dir, file))
	if err != nil || in.locked {
		return nil, err
	} else if isEnv {
		in.content = document.Text(in.content)
	}
	k.warnOfNearMisses(in)
	return k.expandLines(in, isEnv)
}

// expandLines fills in variables as text, which becomes one value of a ConfigMap or Secret, or one for each line.
func (r *renderer) expandLines(in input, isEnv bool) (content []byte, _ error) {
	for i, line := range slices.Collect(bytes.Lines(in.content)) {
		if isEnv && bytes.HasPrefix(bytes.TrimSpace(line), []byte("#")) {
			continue
		}
		expanded, err := r.expand(string(line))
		if err == nil && isEnv && strings.Count(expanded, "\n") != bytes.Count(line, []byte("\n")) {
			err = errors.New("a variable has several lines, which an env file cannot hold: use literals")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: line %d: %w", in.name, i+1, err)
		}
		content = append(content, expanded...)
	}
	return content, nil
}
