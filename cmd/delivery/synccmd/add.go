package synccmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func addCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "add [NAMESPACE/]NAME ORIGIN", Short: "Follow an origin", Args: cobra.ExactArgs(2),
		Long: `ORIGIN is the URL of a Git repository, oci://HOST/REPOSITORY:TAG, or a directory of a peer.

Without a namespace the source is the site's: it may apply anything, so whoever can write to the origin administers the
cluster. With a namespace it has the role admin there, and no other rights. A Compose project is in the namespace of its
name, and its ports need --allow-ports.

For an SSH URL without --ssh-key, a deploy key is made and printed. The command follows the first update to its end.`,
		Example: `  rookery sync add site https://git.example.com/ops/site.git --branch stable --var city=Bonn
  rookery sync add shop/app git@git.example.com:team/shop.git --path deploy --key team.pub
  rookery sync add apps oci://registry.example.com/apps:stable --window 'Sun 02:00-05:00'
  rookery sync add blog https://git.example.com/me/blog.git -n blog --allow-ports 8090
  # see the changes before they are made
  rookery sync add site /srv/site --hold 'not reviewed yet'`,
	}
	c.Flags().StringVarP(&s.namespace, "namespace", "n", "", "The only namespace in which the source has rights")
	hold := c.Flags().String("hold", "", "Change nothing until 'rookery sync resume', for this reason")
	ports := portsFlag(c)
	var dryRun bool
	cli.DryRunFlag(c, &dryRun, "Print the Source as YAML, and create nothing")
	spec, logins, follow := specFlags(c), loginFlags(c), s.waitFlag(c)
	groupRest(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		namespace, name, err := s.split(args[0])
		if err != nil {
			return err
		}
		if len(validation.IsDNS1123Label(name)) > 0 {
			return fmt.Errorf("%q is not a valid source name: use at most 63 lower-case letters, digits and dashes", name)
		}
		source := &delivery.Source{Spec: delivery.Spec{Hold: *hold}}
		source.APIVersion, source.Kind = delivery.APIVersion, delivery.Kind
		source.Namespace, source.Name = cmp.Or(namespace, delivery.SiteNamespace), name
		if err := spec.apply(&source.Spec, args[1], s.peer); err != nil {
			return err
		}
		if source.Spec.Directory != nil && source.Namespace != delivery.SiteNamespace {
			return errors.New("only a source of the site may read a directory: leave out the namespace, and limit its " +
				"rights with --service-account")
		}
		if allowed, err := published.ParseAllowance(strings.Join(*ports, ",")); err != nil {
			return err
		} else if dryRun && len(allowed) > 0 {
			fmt.Fprintf(c.ErrOrStderr(), "Its namespace also needs the annotation %s=%s.\n", published.AllowAnnotation, allowed)
		}
		if dryRun {
			return printSource(c, source)
		}
		if err := s.connect(); err != nil {
			return err
		}
		if _, err := s.Get(c.Context(), source.Namespace, name); err == nil {
			return fmt.Errorf("the source %s exists: change it with `rookery sync set`", plan.Ref(source))
		} else if apierrors.IsForbidden(err) && namespace == "" {
			return fmt.Errorf("%w; name your namespace with -n", err)
		}
		secret, deployKey, err := logins.read(c, source.Spec, nil)
		if err != nil {
			return err
		}
		if len(secret) > 0 && source.Spec.SecretName != "" {
			return errors.New("--secret names a Secret that has all logins and keys: leave out the flags for them")
		}
		if err := s.AllowPorts(c.Context(), source.Namespace, strings.Join(*ports, ",")); err != nil {
			return err
		}
		if err := s.Add(c.Context(), source, secret); err != nil {
			return err
		}
		say(c, "The source %s follows %s, %s.", plan.Ref(source), origin(source.Spec), rights(source, spec))
		if deployKey != "" {
			sayDeployKey(c, source, deployKey)
			return nil
		}
		if err = follow(source); err != nil && c.Context().Err() == nil {
			say(c, "The source is kept, and keeps syncing. `rookery sync set %s` changes it.", plan.Ref(source))
		}
		return err
	}
	return c
}

func portsFlag(c *cobra.Command) *[]string {
	return c.Flags().StringSlice("allow-ports", nil, "Let the source's namespace publish these ports too, such as 8090,53/udp")
}

func printSource(c *cobra.Command, source *delivery.Source) error {
	source.Spec.ServiceAccountName = cmp.Or(source.Spec.ServiceAccountName, "source-"+source.Name)
	if err := source.Validate().ToAggregate(); err != nil {
		return err
	}
	text, err := yaml.Marshal(source)
	if err == nil {
		_, err = c.OutOrStdout().Write(text)
	}
	return err
}

func rights(source *delivery.Source, spec *specOptions) string {
	switch {
	case spec.flags.Changed("service-account"):
		return "with the rights of the ServiceAccount " + source.Spec.ServiceAccountName
	case source.Namespace == delivery.SiteNamespace:
		return "with all rights in the cluster"
	}
	return "with the role admin in " + source.Namespace
}

func sayDeployKey(c *cobra.Command, source *delivery.Source, key string) {
	say(c, "Give this key read access at the Git server, and then run: rookery sync now %s", plan.Ref(source))
	say(c, "%s", key)
}

func setCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "set [NAMESPACE/]NAME", Short: "Change the origin, the settings or the logins of a source",
		Long: `What no flag names stays. --var adds to the variables; --key and --variables-from replace their lists, so name
all keys that are to count.`,
		Example: `  rookery sync set site --branch canary
  rookery sync set site --var replicas=3 --unset window --unset var/city
  rookery sync set site --username bot --password-file token.txt`,
	}
	newOrigin := c.Flags().String("origin", "", "Another origin, as for 'rookery sync add'")
	unsets := c.Flags().StringArray("unset", nil, "What to take back: "+unsettable)
	ports := portsFlag(c)
	spec, logins, follow := specFlags(c), loginFlags(c), s.waitFlag(c)
	s.onSource(c, func(c *cobra.Command, source *delivery.Source) error {
		ctx, changed := c.Context(), *source
		if err := unset(&changed.Spec, *unsets); err != nil {
			return err
		}
		if err := spec.apply(&changed.Spec, *newOrigin, s.peer); err != nil {
			return err
		}
		if err := changed.Validate().ToAggregate(); err != nil {
			return err
		}
		if spec.flags.Changed("service-account") {
			if err := s.CheckAccount(ctx, &changed); err != nil {
				return err
			}
		}
		had, err := s.Secret(ctx, &changed)
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
		secret, deployKey, err := logins.read(c, changed.Spec, had)
		if err != nil {
			return err
		}
		if err := s.AllowPorts(ctx, source.Namespace, strings.Join(*ports, ",")); err != nil {
			return err
		}
		if err := s.Change(ctx, source, changed.Spec, secret); err != nil {
			return err
		}
		say(c, "The source %s is changed.", plan.Ref(source))
		if deployKey != "" {
			sayDeployKey(c, source, deployKey)
			return nil
		}
		if err := s.Ask(ctx, source, delivery.Request{}); err != nil {
			return err
		}
		return follow(source)
	})
	groupRest(c)
	return c
}

func removeCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "remove [NAMESPACE/]NAME", Aliases: []string{"rm"}, Short: "Stop following a source; what it has applied stays",
		Long:    `It deletes the source, its stored revisions, and the ServiceAccount and Secret that 'rookery sync add' made.`,
		Example: "  rookery sync remove site",
	}
	yes := c.Flags().BoolP("yes", "y", false, "Do not ask")
	return s.onSource(c, func(c *cobra.Command, source *delivery.Source) error {
		if err := cli.Confirm(c, *yes, "Stop following "+plan.Ref(source)+", and forget its logins and revisions?"); err != nil {
			return err
		}
		if err := s.Remove(c.Context(), source); err != nil {
			return err
		}
		say(c, "The source %s is removed. What it has applied stays.", plan.Ref(source))
		return nil
	})
}
