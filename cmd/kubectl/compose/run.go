package compose

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/mattn/go-shellwords"
	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// overrides are the flags of `run` that change the service.
type overrides struct {
	user, workdir                 string
	entrypoint                    *string
	env, envFiles, labels         []string
	volumes, publish, add, remove []string
	servicePorts                  bool
	targets                       []string // of volumes, once they are applied
}

func runCommand(s *session) *cobra.Command {
	var o deploy.RunOptions
	var changes overrides
	var t terminalFlags
	var images imageFlags
	var quiet bool
	c := &cobra.Command{
		Use: "run SERVICE [COMMAND] [ARG...]", Short: "Run a one-off container of a service", Args: cobra.MinimumNArgs(1),
		Example: "  rookery compose run --rm web ./manage.py migrate\n  rookery compose run --rm --no-deps --entrypoint sh web",
		Long: `The container has the service's volumes and networks, and none of its names or published ports. A path given to -v is
this machine's, and the container runs here, unless the files mount that path too: then it means what it does there.`,
	}
	f := c.Flags()
	f.SetInterspersed(false)
	f.BoolVar(&o.Remove, "rm", false, "remove the container when it has ended")
	f.BoolVarP(&o.Detach, "detach", "d", false, "print the container's name when it has started")
	f.StringVar(&o.Name, "name", "", "the container's `name`")
	f.BoolVar(&o.NoDeps, "no-deps", false, "do not start, nor wait for, the services that it depends on")
	f.BoolVar(&o.RemoveOrphans, "remove-orphans", false, "remove the services that the files no longer have")
	f.BoolVarP(&quiet, "quiet", "q", false, "print no progress")
	s.yesFlag(f)
	t.addFlags(f)
	images.addFlags(f)
	changes.addFlags(f)
	foldersFlag(f, &o.Folders)
	missingFlags(f, "use `up` for a container that others find by name", "use-aliases")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := incompatible(f, "service-ports", "publish"); err != nil {
			return err
		}
		if quiet {
			s.progress = "quiet"
		}
		model, project, err := s.loadAndOpen(c.Context(), args[:1])
		if err != nil {
			return err
		}
		if o.Service, err = changes.apply(model, args[0], args[1:]); err != nil {
			return err
		}
		o.Mounts, o.IgnoreOrphans = changes.targets, isSet(model, "COMPOSE_IGNORE_ORPHANS")
		o.Images = images.options(s)
		o.Streams, o.Attach = t.streams(s)
		name, err := project.Run(c.Context(), model, o)
		if err == nil && o.Detach {
			fmt.Fprintln(s.Out, name)
		}
		return err
	}
	return c
}

func (o *overrides) addFlags(f *pflag.FlagSet) {
	f.StringVarP(&o.user, "user", "u", "", "run it as this `user`")
	f.StringVarP(&o.workdir, "workdir", "w", "", "run it in this `directory`")
	f.Func("entrypoint", "replace the entrypoint by this `command`, which may be empty", func(text string) error {
		o.entrypoint = &text
		return nil
	})
	f.StringArrayVarP(&o.env, "env", "e", nil, "set a variable, as `NAME=VALUE`, or NAME for its value here")
	f.StringArrayVar(&o.envFiles, "env-from-file", nil, "set the variables of this `file`")
	f.StringArrayVarP(&o.labels, "label", "l", nil, "set a label, as `NAME=VALUE`")
	f.StringArrayVarP(&o.volumes, "volume", "v", nil, "mount a `volume`, written as in the file")
	f.Var(f.Lookup("volume").Value, "volumes", "") // Docker Compose takes this spelling too
	hide(f, "volumes")
	f.StringArrayVarP(&o.publish, "publish", "p", nil, "publish a `port`, written as in the file")
	f.BoolVarP(&o.servicePorts, "service-ports", "P", false, "publish the service's ports")
	f.StringArrayVar(&o.add, "cap-add", nil, "add a Linux `capability`")
	f.StringArrayVar(&o.remove, "cap-drop", nil, "drop a Linux `capability`")
	cli.Lenient(f.Lookup("entrypoint"))
}

// apply returns the service as the flags and the command have changed it. A volume that is new is added to the model.
func (o *overrides) apply(model *types.Project, name string, command []string) (types.ServiceConfig, error) {
	service, err := model.GetService(name)
	if err != nil {
		return service, err
	}
	if o.entrypoint != nil {
		words, err := shellwords.Parse(*o.entrypoint)
		if err != nil {
			return service, fmt.Errorf("--entrypoint: %w", err)
		}
		service.Entrypoint, service.Command = append(types.ShellCommand{}, words...), types.ShellCommand{}
	}
	if len(command) > 0 {
		service.Command = command
	}
	if o.user != "" {
		service.User = o.user
	}
	if o.workdir != "" {
		service.WorkingDir = o.workdir
	}
	service.CapAdd = append(without(service.CapAdd, o.remove), o.add...)
	service.CapDrop = append(without(service.CapDrop, o.add), o.remove...)
	service.Labels = maps.Clone(service.Labels)
	for _, label := range o.labels {
		key, value, _ := strings.Cut(label, "=")
		service.Labels = service.Labels.Add(key, value)
	}
	for _, step := range []func(*types.Project, *types.ServiceConfig) error{o.setEnvironment, o.setPorts, o.addVolumes} {
		if err := step(model, &service); err != nil {
			return service, err
		}
	}
	return service, nil
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(word string) bool { return slices.Contains(some, word) })
}

func (o *overrides) setEnvironment(model *types.Project, service *types.ServiceConfig) error {
	read := types.Mapping{}
	for _, path := range o.envFiles {
		content, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("--env-from-file: %w", err)
		}
		variables, warnings, err := load.Variables(path, content, model.Environment.Clone().Merge(read))
		if err != nil {
			return fmt.Errorf("--env-from-file: %w", err)
		}
		for _, warning := range warnings {
			logrus.Warn(warning)
		}
		read = variables.Merge(read)
	}
	service.Environment = types.MappingWithEquals{}.OverrideBy(service.Environment).
		OverrideBy(read.ToMappingWithEquals()).
		OverrideBy(types.NewMappingWithEquals(withValues(o.env, model.Environment.Resolve)))
	return nil
}

func (o *overrides) setPorts(_ *types.Project, service *types.ServiceConfig) error {
	if !o.servicePorts {
		service.Ports = nil
	}
	for _, text := range o.publish {
		ports, err := types.ParsePortConfig(text)
		if err != nil {
			return fmt.Errorf("--publish %s: %w", text, err)
		}
		service.Ports = append(service.Ports, ports...)
	}
	return nil
}

func (o *overrides) addVolumes(model *types.Project, service *types.ServiceConfig) error {
	for _, text := range o.volumes {
		mount, err := format.ParseVolume(text)
		if err == nil && mount.Type == types.VolumeTypeBind && !filepath.IsAbs(mount.Source) {
			err = resolveBind(model, &mount)
		}
		if err != nil {
			return fmt.Errorf("--volume %s: %w", text, err)
		}
		if _, known := model.Volumes[mount.Source]; mount.Type == types.VolumeTypeVolume && mount.Source != "" && !known {
			if model.Volumes == nil {
				model.Volumes = types.Volumes{}
			}
			model.Volumes[mount.Source] = types.VolumeConfig{Name: mount.Source}
		}
		hidden := func(m types.ServiceVolumeConfig) bool { return m.Target == mount.Target }
		service.Volumes = append(slices.DeleteFunc(slices.Clone(service.Volumes), hidden), mount)
		o.targets = append(o.targets, mount.Target)
	}
	return nil
}

// resolveBind makes the source of a mount absolute. A relative one is from the working directory.
func resolveBind(model *types.Project, mount *types.ServiceVolumeConfig) (err error) {
	if rest, home := strings.CutPrefix(mount.Source, "~"); home {
		dir, err := os.UserHomeDir()
		mount.Source = filepath.Join(dir, rest)
		return err
	}
	if mount.Source, err = filepath.Abs(mount.Source); err != nil {
		return err
	}
	relative, err := filepath.Rel(model.WorkingDir, mount.Source)
	mount.Extensions = types.Extensions{compose.RelativeSource: relative}
	return err
}
