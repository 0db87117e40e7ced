// Package synccmd is the command line of `rookery sync`. It only parses and prints: apps/delivery/client does the work, and
// the cluster's leader follows the Sources.
package synccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/outdated"
	"github.com/rundigitalplatform/rookery/apps/delivery/client"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/failover"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Command is the verb. peer is the name of the peer on this machine, and noCluster says why no kubeconfig was found.
// Both may be empty.
func Command(peer, noCluster string) *cobra.Command {
	s := newSession(peer, noCluster)
	sync := &cobra.Command{
		Use: "sync", Short: "Follow a Git repository, an OCI artifact or a directory",
		Long: `A source names files: manifests, Kustomize, Helm charts and Compose projects. The cluster applies each new
revision of them, watches its health, and undoes it if it fails.`,
		Example: `  rookery sync add site https://git.example.com/ops/site.git --branch stable
  rookery sync list
  rookery sync undo site --with-data`,
	}
	sync.AddCommand(
		addCommand(s), listCommand(s), showCommand(s), diffCommand(s), nowCommand(s),
		holdCommand(s), resumeCommand(s), undoCommand(s), setCommand(s), removeCommand(s),
	)
	for _, verb := range sync.Commands() {
		verb.Flags().AddFlagSet(&s.flags)
	}
	return sync
}

// session is the cluster that a command line names.
type session struct {
	peer, noCluster string

	flags      pflag.FlagSet
	kubeconfig string
	overrides  clientcmd.ConfigOverrides
	namespace  string
	outdated   outdated.Detector

	*client.Client // is set by connect
}

func newSession(peer, noCluster string) *session {
	s := &session{peer: peer, noCluster: noCluster}
	cli.ClusterFlags(&s.flags, &s.kubeconfig, &s.overrides)
	return s
}

func (s *session) config() clientcmd.ClientConfig {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = s.kubeconfig
	return clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &s.overrides)
}

func (s *session) connect() error {
	config, err := s.config().ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		return errors.New(cmp.Or(s.noCluster, "the kubeconfig names no cluster"))
	} else if err != nil {
		return fmt.Errorf("read kubeconfig: %w", err)
	}
	if auth := s.overrides.AuthInfo; auth.Token != "" && auth.ClientCertificate == "" { // a server takes a certificate first
		config.CertFile, config.CertData, config.KeyFile, config.KeyData = "", nil, "", nil
	}
	if s.overrides.ClusterInfo.Server == "" {
		new(failover.Finder).Redirect(config, s.config(), os.Stderr)
	}
	config.Wrap(s.outdated.Wrap)
	s.Client, err = client.New(config)
	return err
}

// split takes [NAMESPACE/]NAME apart. The namespace is empty if neither that nor -n names one.
func (s *session) split(ref string) (namespace, name string, _ error) {
	namespace, name, both := strings.Cut(ref, "/")
	switch {
	case !both:
		return s.namespace, ref, nil
	case namespace == "" || name == "" || strings.Contains(name, "/"):
		return "", "", fmt.Errorf("%q is not a valid source name: write NAME or NAMESPACE/NAME", ref)
	case s.namespace != "" && s.namespace != namespace:
		return "", "", fmt.Errorf("%s is not in the namespace %s of -n: leave out one of the two", ref, s.namespace)
	}
	return namespace, name, nil
}

func (s *session) find(ctx context.Context, ref string) (*delivery.Source, error) {
	namespace, name, err := s.split(ref)
	if err = cmp.Or(err, s.connect()); err != nil {
		return nil, err
	}
	if namespace == "" {
		own, _, _ := s.config().Namespace() // connect has read the kubeconfig
		return s.Find(ctx, name, own)
	}
	source, err := s.Get(ctx, namespace, name)
	if apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("there is no source %q in %s: `rookery sync list` shows what there is", name, namespace)
	}
	return source, err
}

// onSource makes c a command that works on the Source of its one argument.
func (s *session) onSource(c *cobra.Command, run func(*cobra.Command, *delivery.Source) error) *cobra.Command {
	c.Args = cobra.ExactArgs(1)
	c.Flags().StringVarP(&s.namespace, "namespace", "n", "", "The source's namespace, if several have its name")
	c.RunE = func(c *cobra.Command, args []string) error {
		source, err := s.find(c.Context(), args[0])
		if err != nil {
			return err
		}
		return run(c, source)
	}
	c.ValidArgsFunction = func(c *cobra.Command, args []string, _ string) (refs []string, _ cobra.ShellCompDirective) {
		if len(args) == 0 && s.connect() == nil {
			all, _ := s.List(c.Context(), s.namespace) // a shell shows no errors
			for _, source := range all {
				refs = append(refs, plan.Ref(source))
			}
		}
		return refs, cobra.ShellCompDirectiveNoFileComp
	}
	return c
}

// waitFlag gives c the flag --no-wait, and returns what follows a Source unless that is set.
func (s *session) waitFlag(c *cobra.Command) (follow func(*delivery.Source) error) {
	noWait := c.Flags().Bool("no-wait", false, "Return at once; the cluster goes on")
	return func(source *delivery.Source) error {
		if *noWait {
			return nil
		}
		err := s.Follow(c.Context(), source, c.OutOrStdout())
		if c.Context().Err() != nil {
			say(c, "The sync continues in the cluster: rookery sync show %s", plan.Ref(source))
		} else if state, _ := plan.State(source); state == plan.Waiting && err == nil {
			say(c, "It opens in %s. To update now: rookery sync now %s --ignore-window",
				duration.HumanDuration(time.Until(plan.Opens(source, time.Now()))), plan.Ref(source))
		}
		return err
	}
}

// say prints a line.
func say(c *cobra.Command, format string, args ...any) {
	fmt.Fprintln(c.OutOrStdout(), printable.Line(fmt.Sprintf(format, args...)))
}
