package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/compose/deploy"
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
		{"models", "the names of the models", (*types.Project).ModelNames},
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
	var quiet bool
	var format, output, writeTo string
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
	f.BoolVar(&s.files.NoInterpolation, "no-interpolate", false, "leave variables as they are written")
	f.BoolVar(&s.files.NoEnvFiles, "no-env-resolution", false, "do not read the services' env_file")
	for _, l := range listings() {
		f.Bool(l.flag, false, "print only "+l.usage)
	}
	missingFlags(f, "`rookery compose convert` shows the image and the settings that each service gets",
		"hash", "lock-image-digests", "resolve-image-digests")
	missingFlags(f, "--no-interpolate and --no-env-resolution print the files less resolved",
		"no-consistency", "no-normalize", "no-path-resolution", "variables")
	c.MarkFlagsMutuallyExclusive("write-to", "output")
	c.RunE = func(c *cobra.Command, args []string) error {
		if writeTo != "" && len(args) > 0 {
			return errors.New("--write-to writes the whole project: name no service")
		} else if writeTo != "" {
			return s.writeOut(c.Context(), writeTo)
		}
		model, err := s.load(c.Context(), args)
		if err != nil || quiet {
			return err
		}
		if model, err = model.WithSelectedServices(args); err != nil {
			return err
		}
		if all, _ := c.Parent().Flags().GetBool("all-resources"); !all {
			model = model.WithoutUnnecessaryResources()
		}
		for _, l := range listings() {
			if on, _ := f.GetBool(l.flag); on {
				return printLines(s.Out, l.of(model), func(line string) string { return line })
			}
		}
		text, err := render(model, format, s.files.NoInterpolation, s.files.NoEnvFiles)
		if err != nil {
			return err
		}
		return s.write(output, text)
	}
	return c
}

// render writes a project so that it can be read again. It changes the model.
func render(model *types.Project, format string, keepsVariables, keepsEnvFiles bool) (text []byte, err error) {
	delete(model.Extensions, compose.SecretVariables)
	delete(model.Extensions, compose.LinkTargets)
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
	if !keepsVariables {
		text = bytes.ReplaceAll(text, []byte("$"), []byte("$$"))
	}
	return text, err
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
