package images

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// fetchBases gets the images that a build begins with, where Podman would not find them: those that only other peers
// have, and those with short names, which mean Docker Hub's whatever the machine's registries.conf says.
func (b builds) fetchBases(ctx context.Context, r recipe) error {
	if r.isRemote() && r.service.Build.DockerfileInline == "" {
		return nil
	}
	path, err := r.dockerfile()
	if err != nil {
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for _, base := range basesOf(string(text), r.buildArgs(), r.service.Build.Target) {
		names, err := qualify(base)
		if _, replaced := r.contexts[base]; replaced || err != nil { // Podman says what is wrong with a name
			continue
		}
		if err := b.fetchBase(ctx, r, wanted{names: names}); err != nil {
			return fmt.Errorf("get the base image %s: %w", base, err)
		}
	}
	return nil
}

func (b builds) fetchBase(ctx context.Context, r recipe, w wanted) error {
	if refresh := w.hasRegistry() && (r.service.Build.Pull || r.options.Pull); !refresh {
		for _, name := range w.names {
			if has, err := b.Builder.has(ctx, name); has || err != nil {
				return err
			}
		}
		if taken, err := b.takeBase(ctx, w); taken || err != nil {
			return err
		}
	}
	if !w.hasRegistry() {
		return errors.New("the Podman that builds does not have it: run this as root on a peer, after `rookery image load FILE`")
	}
	b.say("Image %s Pulling", w.name())
	args := []string{"pull", "--quiet", w.name()}
	if r.platform != "" {
		args = append(args, "--platform="+r.platform)
	}
	return b.Builder.run(ctx, nil, nil, args...)
}

// takeBase has the peer on this machine take an image from another one, if that helps the build.
func (b builds) takeBase(ctx context.Context, w wanted) (bool, error) {
	answers, err := b.Peers.Survey(ctx, "", facts.Question{Images: w.names})
	if !b.Builder.sharesStorage() {
		all := w.candidates(answers)
		if i := slices.IndexFunc(all, candidate.unregistered); i >= 0 { // a registry's image of that name is another one
			return false, fmt.Errorf("it was loaded or built on the peers as %s, and the Podman that builds does not see "+
				"their images: run this as root on a peer, or load it with `podman load`", all[i].name)
		}
		return false, err
	}
	own := slices.IndexFunc(answers, func(p facts.Peer) bool { return p.Name == b.Builder.Peer })
	if err != nil || own < 0 {
		return false, err
	}
	for _, c := range w.candidates(answers) {
		if !c.Private && c.Architecture == answers[own].Architecture && !strings.Contains(c.name, "@") {
			_, err := b.Peers.Pull(ctx, b.Builder.Peer, facts.Pull{Ref: c.name, From: facts.Peers})
			return err == nil, err
		}
	}
	return false, nil
}

// stage is one of a Dockerfile, with the images and stages that it names.
type stage struct {
	name string
	uses []string
}

// basesOf returns the images that the target stage of a Dockerfile needs, or else its last stage. It leaves out what
// it cannot expand, and Podman finds that by its own rules.
func basesOf(dockerfile string, args map[string]string, target string) (bases []string) {
	stages := stagesOf(dockerfile, args)
	named := func(name string, among []stage) int {
		return slices.IndexFunc(among, func(s stage) bool { return s.name != "" && strings.EqualFold(s.name, name) })
	}
	seen := map[int]bool{}
	var visit func(i int)
	visit = func(i int) {
		if i < 0 || seen[i] {
			return
		}
		seen[i] = true
		for _, use := range stages[i].uses {
			if earlier := named(use, stages[:i]); earlier >= 0 {
				visit(earlier)
			} else if use != "scratch" && strings.Trim(use, "0123456789") != "" && !slices.Contains(bases, use) {
				bases = append(bases, use)
			}
		}
	}
	if target == "" {
		visit(len(stages) - 1)
	} else {
		visit(named(target, stages))
	}
	return bases
}

func stagesOf(dockerfile string, args map[string]string) (stages []stage) {
	global := map[string]string{}
	expand := func(text string) string {
		complete := true
		out, err := template.Substitute(text, func(name string) (string, bool) {
			value, found := global[name]
			complete = complete && (found || strings.Contains(text, name+":-"))
			return value, true
		})
		if err != nil || !complete {
			return ""
		}
		return strings.Trim(out, `"'`)
	}
	for _, words := range instructionsOf(dockerfile) {
		switch verb := strings.ToUpper(words[0]); {
		case verb == "ARG" && len(stages) == 0:
			for _, word := range words[1:] {
				name, value, hasDefault := strings.Cut(word, "=")
				if given, found := args[name]; found {
					global[name] = given
				} else if hasDefault {
					global[name] = expand(value)
				}
			}
		case verb == "FROM":
			words = slices.DeleteFunc(words[1:], func(word string) bool { return strings.HasPrefix(word, "--") })
			words = append(words, "", "", "") // IMAGE AS NAME
			stages = append(stages, stage{name: words[2], uses: []string{expand(words[0])}})
		case verb == "COPY" && len(stages) > 0:
			last := &stages[len(stages)-1]
			for _, word := range words[1:] {
				if from, found := strings.CutPrefix(word, "--from="); found {
					last.uses = append(last.uses, stageOrImage(expand(from), stages))
				}
			}
		}
	}
	return stages
}

// stageOrImage gives a stage that is named by its number a name.
func stageOrImage(from string, stages []stage) string {
	for i := range stages {
		if from == fmt.Sprint(i) {
			if stages[i].name == "" {
				stages[i].name = from
			}
			return stages[i].name
		}
	}
	return from
}

// instructionsOf are the words of each instruction, with continued lines joined, without comments and here-documents.
func instructionsOf(dockerfile string) (all [][]string) {
	var words []string
	var until string // the end of a here-document
	for line := range strings.Lines(strings.TrimPrefix(dockerfile, "\ufeff")) {
		line = strings.TrimSpace(line)
		if until != "" || line == "" || strings.HasPrefix(line, "#") {
			if line == until {
				until = ""
			}
			continue
		}
		line, continued := strings.CutSuffix(line, `\`)
		if words = append(words, strings.Fields(line)...); continued || len(words) == 0 {
			continue
		}
		for _, word := range words {
			if end, found := strings.CutPrefix(word, "<<"); found {
				until = strings.Trim(end, `-"'<`)
			}
		}
		all, words = append(all, words), nil
	}
	return all
}
