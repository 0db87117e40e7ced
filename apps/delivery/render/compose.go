package render

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/apps/compose/load"
	"github.com/rundigitalplatform/rookery/apps/delivery/document"
)

// project is a Compose project while it is read.
type project struct {
	*unit
	dir string
	// decrypted are its encrypted env files, and hidden the values of such a .env and of secret variables.
	decrypted []input
	hidden    secrets
}

func (u *unit) buildProject(ctx context.Context) error {
	p := &project{unit: u, dir: path.Dir(u.file), hidden: u.secretValues()}
	model, err := p.model(ctx)
	if err == nil {
		err = p.confine(model)
	}
	if err != nil && !strings.Contains(err.Error(), u.file) {
		err = fmt.Errorf("%s: %w", u.file, err)
	}
	if missing, is := errors.AsType[*template.MissingRequiredError](err); is {
		err = fmt.Errorf("%w. Give the Source the variable %s: its variables stand in for a .env", err, missing.Variable)
	}
	if err != nil && len(u.warnings) > 0 { // a variable that is not set is often the cause
		return fmt.Errorf("%w\n%s", err, strings.Join(abridged(u.warnings, "warnings"), "\n"))
	} else if err != nil {
		return err
	}
	if len(model.Services) == 0 {
		u.warn("%s is left out, since none of its services is enabled: set the variable %s", u.file, consts.ComposeProfiles)
		return nil
	}
	if disabled := model.DisabledServiceNames(); u.AnySite && len(disabled) > 0 {
		u.warn("%s: %s have profiles, so their files and images are left out: set the variable %s to have them",
			u.file, strings.Join(disabled, ", "), consts.ComposeProfiles)
	}
	p.warnOfShadowed(model)
	u.project = model
	return nil
}

// warnOfShadowed names the variables that a service with an env file has with another value. As those of a shell, they
// do not override such a file.
func (p *project) warnOfShadowed(model *types.Project) {
	for _, service := range model.ServiceNames() {
		s := model.Services[service]
		for _, name := range slices.Sorted(maps.Keys(p.Variables)) {
			if value := s.Environment[name]; len(s.EnvFiles) > 0 && value != nil && !strings.Contains(*value, p.Variables[name]) {
				p.warn("%s: the service %s has %s from the files, not from the Source's variable: "+
					"to use that, write `%[3]s: ${%[3]s}` under its environment", p.file, service, name)
			}
		}
	}
}

func (p *project) model(ctx context.Context) (*types.Project, error) {
	environment := types.Mapping{"PWD": "."} // so that ${PWD}/data is the project's, and no path of a peer
	maps.Copy(environment, p.Variables)
	if err := p.mergeEnvFile(environment, path.Join(p.dir, ".env")); err != nil {
		return nil, err
	}
	files := p.composeFiles(environment)
	options := load.Options{
		Directory: p.absolute(p.dir), ReadFile: p.readForLibrary(files, environment), StandIn: p.standIn,
		Substitute: func(text string, lookup template.Mapping) (string, error) { return p.interpolate(text, lookup) },
		Secret:     p.hidden.within, Refer: p.refer,
	}
	for _, file := range files {
		if err := p.useFile(file); err != nil {
			return nil, err
		}
		options.Files = append(options.Files, p.absolute(file))
	}
	if environment["COMPOSE_ENV_FILES"] != "" {
		return nil, errors.New("COMPOSE_ENV_FILES is not supported: use .env, or the site's variables")
	}
	if options.Environment = environment.Values(); p.dir == "." {
		options.DefaultName = p.Name
	}
	model, warnings, err := load.Project(ctx, options)
	return model, cmp.Or(p.tell(warnings), err)
}

// standIn has the Source's variables take the place of a .env, which is usually kept out of Git.
func (p *project) standIn(absolute string) (types.Mapping, error) {
	name, variables := p.relative(absolute), maps.Clone(p.Variables)
	maps.DeleteFunc(variables, func(name, _ string) bool { return strings.HasPrefix(name, "COMPOSE_") })
	if name != path.Join(p.dir, ".env") {
		return nil, fmt.Errorf("the env file %s is not among the files: add it, or write `env_file: .env`, "+
			"for which the Source's variables stand in", name)
	} else if len(variables) == 0 && !p.AnySite {
		return nil, fmt.Errorf("the env file %s is not among the files: give its lines to the Source as variables", name)
	}
	return variables, nil
}

// tell passes the library's warnings on. One that a variable is not set is an error if an encrypted file has that: it
// is the rest of a password with a dollar sign, which must be neither shown nor cut off.
func (p *project) tell(warnings []string) error {
	for _, in := range p.decrypted {
		for line := range strings.Lines(string(in.content)) {
			for _, match := range bareVariable.FindAllStringSubmatch(line, -1) {
				name := strconv.Quote(match[1] + match[3])
				if slices.ContainsFunc(warnings, func(warning string) bool { return strings.Contains(warning, name) }) {
					return fmt.Errorf("%s: %s has a $ before a name that is not a variable: put single quotes around the value",
						in.name, cmp.Or(strings.TrimSuffix(assignment.FindString(line), "="), "a line"))
				}
			}
		}
	}
	for _, warning := range warnings {
		p.warn("%s: %s", p.file, warning)
	}
	return nil
}

// assignment matches the name in a line of an env file.
var assignment = regexp.MustCompile(`^\w+=`)

// composeFiles are those that `docker compose` takes in the directory, or the one file that is the source's path.
func (p *project) composeFiles(environment types.Mapping) (files []string) {
	if !slices.Contains(cli.DefaultFileNames, path.Base(p.file)) {
		return []string{p.file}
	}
	if named := environment[consts.ComposeFilePath]; named != "" {
		p.used[p.file] = true // the walk has to find it again
		for name := range strings.SplitSeq(named, cmp.Or(environment[consts.ComposePathSeparator], ":")) {
			files = append(files, joinUnlessAbsolute(p.dir, name))
		}
		return files
	}
	if override := p.firstOf(p.dir, cli.DefaultOverrideFileNames...); override != "" {
		return []string{p.file, override}
	}
	return []string{p.file}
}

// joinUnlessAbsolute keeps an absolute path, which resolve refuses.
func joinUnlessAbsolute(dir, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(dir, name)
}

// readForLibrary reads the Compose files, and any other as an env file.
func (p *project) readForLibrary(files []string, environment types.Mapping) func(string) ([]byte, error) {
	return func(absolute string) ([]byte, error) {
		name := p.relative(absolute)
		if !slices.Contains(files, name) {
			in, err := p.envFile(name)
			return in.content, err
		}
		in, err := p.load(name)
		if err == nil && in.locked {
			return nil, encryptedWhole(name)
		} else if err != nil || !p.AnySite {
			return in.content, err
		}
		return p.withoutUnknown(in, environment)
	}
}

func (p *project) envFile(name string) (input, error) {
	in, err := p.load(name)
	if in.locked {
		in.content = nil
	} else if in.encrypted {
		p.decrypted = append(p.decrypted, in)
	}
	for line := range bytes.Lines(document.Text(in.content)) {
		if bytes.Contains(line, []byte(variablePrefix)) && !bytes.HasPrefix(bytes.TrimSpace(line), []byte("#")) {
			return in, fmt.Errorf("%s: in an env file, write ${NAME} for ${site.NAME}", name)
		}
	}
	return in, err
}

// optionalEnvFile is empty if there is no such file.
func (p *project) optionalEnvFile(name string) (input, error) {
	if _, info, err := p.resolve(name); errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir() {
		return input{}, nil
	}
	return p.envFile(name)
}

// mergeEnvFile adds the variables of a file, if it exists, to those that are set already.
func (p *project) mergeEnvFile(environment types.Mapping, name string) error {
	in, err := p.optionalEnvFile(name)
	if err != nil {
		return err
	}
	variables, warnings, err := load.Variables(name, in.content, environment)
	for _, value := range variables {
		if in.encrypted {
			p.hidden.add(value)
			p.secrets.add(value) // without its quotes and escapes
		}
	}
	environment.Merge(variables)
	return cmp.Or(p.tell(warnings), err)
}

// bareVariable matches $$, and a variable that has no default.
var bareVariable = regexp.MustCompile(`\$\$|\$\{([A-Za-z_]\w*)(:?\?[^}]*)?\}|\$([A-Za-z_]\w*)`)

// interpolate is Compose's, with ${site.NAME}. Those values reach the library as variables, so they stay text.
func (p *project) interpolate(text string, lookup template.Mapping, options ...template.Option) (string, error) {
	if p.AnySite { // one that is not set here may be set at the site
		text = bareVariable.ReplaceAllStringFunc(text, func(match string) string {
			parts := bareVariable.FindStringSubmatch(match)
			if _, set := lookup(parts[1] + parts[3]); set || match == "$$" {
				return match
			}
			return variablePrefix + parts[1] + parts[3] + "}"
		})
	}
	values := map[string]string{}
	text, err := eachReference(text, func(pairs int, ref string) (_ string, err error) {
		if name := fmt.Sprintf("_rookery_site_%d", len(values)); ref[0] == '$' {
			if values[name], err = p.value(ref); err == nil {
				site := wellFormed.FindStringSubmatch(ref[1:])[1]
				if p.Variables[site] != "" { // by way of load, which counts variables and notes the secret ones
					values[name], _ = lookup(site)
				}
			}
			ref = "${" + name + "}"
		}
		return strings.Repeat("$$", pairs) + ref, err
	})
	if err != nil {
		return "", err
	}
	return template.SubstituteWithOptions(text, func(name string) (string, bool) {
		if value, is := values[name]; is {
			return value, true
		}
		return lookup(name)
	}, options...)
}
