package compose

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
)

// listing is a flag of `config` that prints one list of the project.
type listing struct {
	flag, usage string
	of          func(*types.Project) []string
}

func listings() []listing {
	return []listing{
		{"services", "the names of the services", (*types.Project).ServiceNames},
		{"volumes", "the names of the volumes", (*types.Project).VolumeNames},
		{"networks", "the names of the networks", (*types.Project).NetworkNames},
		{"models", "the names of the models", func(p *types.Project) (names []string) {
			for _, key := range p.ModelNames() {
				names = append(names, p.Models[key].Model)
			}
			return names
		}},
		{"profiles", "the names of the profiles", func(p *types.Project) []string {
			return slices.Sorted(slices.Values(p.AllServices().GetProfiles()))
		}},
		{"images", "the names of the images", func(p *types.Project) (names []string) {
			for _, name := range p.ServiceNames() {
				names = append(names, cmp.Or(p.Services[name].Image, p.Name+"-"+name)) // as Docker Compose names a build
			}
			return names
		}},
		{"environment", "the variables for interpolation", func(p *types.Project) (lines []string) {
			for _, name := range slices.Sorted(maps.Keys(p.Environment)) {
				lines = append(lines, name+"="+p.Environment[name])
			}
			return lines
		}},
	}
}

func configCommand(s *session) *cobra.Command {
	var quiet, raw, variables bool
	var format, output, writeTo, hash string
	c := &cobra.Command{
		Use: "config [SERVICE...]", Short: "Print the Compose files merged, with their variables replaced",
		Args:    cobra.ArbitraryArgs,
		Example: "  rookery compose config\n  rookery compose config --services\n  rookery compose -p shop config --write-to /srv/shop",
		Long: `With --write-to it writes the files that the cluster has of a project instead: its Compose files, the variables
of .env that they use, and its env, secret and small mounted files. It lists them first, and replaces no file.`,
	}
	f := c.Flags()
	choiceFlag(f, &format, "format", "the output", "yaml", "json")
	f.StringVarP(&output, "output", "o", "", "write to this `file`")
	f.StringVar(&writeTo, "write-to", "", "write the files that the cluster has of the project -p into this `directory`")
	f.BoolVarP(&s.yes, "yes", "y", false, "with --write-to: also if somebody who is no administrator has changed them")
	f.BoolVarP(&quiet, "quiet", "q", false, "only check the files")
	f.BoolVar(&raw, "no-interpolate", false, "leave variables as they are written")
	f.BoolVar(&s.files.NoEnvFiles, "no-env-resolution", false, "do not read the services' env_file")
	f.BoolVar(&s.files.NoConsistency, "no-consistency", false, "do not check that the keys fit together")
	f.BoolVar(&s.files.NoNormalization, "no-normalize", false, "do not add what keys imply, such as the default network")
	f.BoolVar(&s.files.NoPathResolution, "no-path-resolution", false, "leave relative paths as they are written")
	f.BoolVar(&variables, "variables", false, "print only the variables that the files use, with their defaults")
	f.StringVar(&hash, "hash", "", "print only a hash of each of these `services`, which are * or have commas between them")
	for _, l := range listings() {
		f.Bool(l.flag, false, "print only "+l.usage)
	}
	missingFlags(f, "`rookery compose convert` shows the image and the settings that each service gets",
		"lock-image-digests", "resolve-image-digests")
	c.MarkFlagsMutuallyExclusive("write-to", "output")
	c.RunE = func(c *cobra.Command, args []string) error {
		if writeTo != "" && len(args) > 0 {
			return errors.New("--write-to writes the whole project: name no service")
		} else if writeTo != "" {
			return s.writeOut(c.Context(), writeTo)
		}
		var list func(*types.Project) []string
		for _, l := range slices.Backward(listings()) {
			if on, _ := f.GetBool(l.flag); on {
				list = l.of
			}
		}
		var text []byte
		var err error
		switch onlyNames, _ := f.GetBool("services"); {
		case hash != "":
			text, err = s.hashes(c.Context(), hash)
		case variables && f.Changed("format"):
			text, err = s.variables(c.Context(), args, format)
		case variables:
			text, err = s.variables(c.Context(), args, "table")
		case raw && (list == nil || onlyNames):
			text, err = s.uninterpolated(c.Context(), args, format, onlyNames)
		default:
			s.files.NoInterpolation = raw
			all, _ := c.Parent().Flags().GetBool("all-resources")
			text, err = s.resolved(c.Context(), args, all, format, list)
		}
		if err != nil || quiet {
			return err
		}
		return s.write(output, text)
	}
	return c
}

// resolved is the text of the project with these services, or of one of its lists if list is not nil.
func (s *session) resolved(ctx context.Context, services []string, allResources bool, format string,
	list func(*types.Project) []string) ([]byte, error) {
	model, err := s.load(ctx, services)
	if err != nil {
		return nil, err
	}
	if model, err = model.WithSelectedServices(services); err != nil {
		return nil, err
	}
	if !allResources {
		model = model.WithoutUnnecessaryResources()
	}
	if list != nil {
		var text bytes.Buffer
		err := printLines(&text, list(model), func(line string) string { return line })
		return text.Bytes(), err
	}
	missing, _ := model.Extensions[compose.MissingEnvFiles].(map[string]string)
	for _, name := range model.ServiceNames() {
		if missing[name] != "" {
			return nil, fmt.Errorf("service %s: env file %s not found: create it, or add --no-env-resolution", name, missing[name])
		}
	}
	if err := load.CheckContainerNames(model, model.ServiceNames()); err != nil && !s.files.NoConsistency {
		return nil, err
	}
	return render(model, format, s.files.NoEnvFiles)
}

// render writes a project so that it can be read again. It changes the model.
func render(model *types.Project, format string, keepsEnvFiles bool) (text []byte, err error) {
	delete(model.Extensions, compose.SecretVariables)
	delete(model.Extensions, compose.LinkTargets)
	delete(model.Extensions, compose.MissingEnvFiles)
	for name, service := range model.Services {
		for _, mount := range service.Volumes {
			delete(mount.Extensions, compose.RelativeSource)
		}
		if !keepsEnvFiles { // their variables are in the environment
			service.EnvFiles = nil
		}
		model.Services[name] = service
	}
	if format == "json" {
		text, err = model.MarshalJSON()
		text = append(text, '\n')
	} else {
		text, err = model.MarshalYAML()
	}
	return bytes.ReplaceAll(text, []byte("$"), []byte("$$")), err
}

// write puts text into a file that only its owner can read, since it may have passwords; without a name, it prints it.
func (s *session) write(file string, text []byte) error {
	if file != "" {
		return os.WriteFile(file, text, 0o600)
	}
	_, err := s.Out.Write(text)
	return err
}

func convertCommand(s *session) *cobra.Command {
	var output string
	c := &cobra.Command{
		Use: "convert", Short: "Print the Kubernetes objects that up would apply",
		Example: "  rookery compose convert\n  rookery compose convert -o shop.yaml",
		Long: `It pulls, builds and changes nothing. Without a cluster it says what it could not check. The output has the
project's Secrets.`,
	}
	c.Flags().StringVarP(&output, "output", "o", "", "write to this `file`")
	c.RunE = func(c *cobra.Command, _ []string) error {
		model, err := s.load(c.Context(), nil)
		if err != nil {
			return err
		}
		client, err := s.client()
		if _, none := errors.AsType[noClusterError](err); err != nil && !none {
			return err
		}
		plan, err := client.Plan(c.Context(), model)
		if err != nil {
			return err
		}
		for _, fill := range plan.Fills {
			s.report().line(fmt.Sprintf("Note: the claim %s waits for the files of %s, "+
				"which only `up` or `rookery volumes import` copies", fill.Claim, fill.Source))
		}
		text, err := manifest(model, plan)
		if err != nil {
			return err
		}
		return s.write(output, text)
	}
	return c
}

func manifest(model *types.Project, plan *compose.Plan) ([]byte, error) {
	objects, err := deploy.Objects(model, plan)
	if err != nil {
		return nil, err
	}
	documents := make([][]byte, len(objects))
	for i, o := range objects {
		if documents[i], err = yaml.Marshal(o.Object); err != nil {
			return nil, err
		}
	}
	return bytes.Join(documents, []byte("---\n")), nil
}
