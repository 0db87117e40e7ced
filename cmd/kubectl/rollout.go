package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/resource"
	"k8s.io/kubectl/pkg/cmd/util"
	"k8s.io/kubectl/pkg/polymorphichelpers"
	"k8s.io/kubectl/pkg/scheme"
	"k8s.io/kubectl/pkg/util/completion"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/control/rollout/steer"
	"github.com/rundigitalplatform/rookery/internal/suggest"
)

const updateExamples = `

  # Follow a canary or blue/green update, and end its current step
  kubectl rollout watch deployment/abc
  kubectl rollout promote deployment/abc

  # Take the new version back, and try it again later
  kubectl rollout abort deployment/abc
  kubectl rollout retry deployment/abc`

// knowUpdates teaches rollout the canary and blue/green updates of package rollout. The verbs are kubectl's in every other
// respect: they have its flags, and find their cluster and their objects as it does.
func knowUpdates(kubectl *cobra.Command, config *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) {
	parent := subcommand(kubectl, "rollout")
	parent.RemoveCommand(subcommand(parent, "pause"), subcommand(parent, "resume"))
	for _, v := range steer.Verbs() {
		parent.AddCommand(verbCommand(v, config, streams))
	}
	parent.AddCommand(watchCommand(config, streams))
	parent.Example += updateExamples

	parent.Args = nearestVerb
	subcommand(parent, "undo").Long += undoHelp
	undoDataToo(subcommand(parent, "undo"), config, streams)
	for _, name := range []string{"history", "restart", "status", "undo"} {
		verb := subcommand(parent, name)
		run := verb.Run
		verb.Run = func(c *cobra.Command, args []string) { run(c, withKind(args)) }
	}
	polymorphichelpers.RollbackerFn = stableRollbacker(polymorphichelpers.RollbackerFn)
	polymorphichelpers.StatusViewerFn = blockedViewer(undoneViewer(polymorphichelpers.StatusViewerFn), config)
}

// nearestVerb refuses a mistyped verb below c, if it can name the right one. kubectl refuses all others.
func nearestVerb(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if near := suggest.Nearest(args[0], cli.Verbs(c)); near != "" {
		return fmt.Errorf("unknown command %q for %q; did you mean %q?", args[0], c.Name(), near)
	}
	return nil
}

func subcommand(parent *cobra.Command, name string) *cobra.Command {
	all := parent.Commands()
	return all[slices.IndexFunc(all, func(c *cobra.Command) bool { return c.Name() == name })]
}

// factoryOf reaches the cluster that the flags of c name.
func factoryOf(c *cobra.Command, config *genericclioptions.ConfigFlags) util.Factory {
	version := util.NewMatchVersionFlags(config)
	version.RequireMatchedServerVersion = util.GetFlagBool(c, "match-server-version")
	return util.NewFactory(version)
}

// withKind reads a single word that is no kind of workload as the name of a Deployment.
func withKind(args []string) []string {
	if len(args) != 1 || strings.ContainsAny(args[0], "/,") {
		return args
	}
	kinds := strings.Fields("all deploy deployment deployments ds daemonset daemonsets sts statefulset statefulsets")
	kind, group, _ := strings.Cut(strings.ToLower(args[0]), ".")
	if slices.Contains(kinds, kind) && (group == "" || strings.HasSuffix(group, "apps")) {
		return args
	}
	return []string{"deployment/" + args[0]}
}

// targets are the objects that a command names: by its arguments, -f, -k or -l.
type targets struct {
	files    resource.FilenameOptions
	selector string
}

func (t *targets) addTo(c *cobra.Command, config *genericclioptions.ConfigFlags) {
	util.AddFilenameOptionFlags(c, &t.files, "identifying the resource to get from a server.")
	util.AddLabelSelectorFlagVar(c, &t.selector)
	c.ValidArgsFunction = completion.SpecifiedResourceTypeAndNameCompletionFunc(util.NewFactory(config), []string{"deployment"})
}

// find returns what it has found also with an error.
func (t *targets) find(f util.Factory, args []string) ([]*resource.Info, error) {
	if len(args) == 0 && util.IsFilenameSliceEmpty(t.files.Filenames, t.files.Kustomize) {
		return nil, fmt.Errorf("required resource not specified: write NAME, deployment/NAME, deployment -l LABEL=VALUE or -f FILE")
	}
	namespace, enforce, err := f.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		return nil, err
	}
	return f.NewBuilder().WithScheme(scheme.Scheme, scheme.Scheme.PrioritizedVersionsAllGroups()...).
		NamespaceParam(namespace).DefaultNamespace().LabelSelectorParam(t.selector).FilenameParam(enforce, &t.files).
		ResourceTypeOrNameArgs(true, withKind(args)...).ContinueOnError().Latest().Flatten().Do().Infos()
}
