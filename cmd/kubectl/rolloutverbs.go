package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	appsv1 "k8s.io/api/apps/v1"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/resource"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubectl/pkg/cmd/util"
	"k8s.io/kubectl/pkg/scheme"

	"github.com/rundigitalplatform/rookery/control/rollout/steer"
)

// fieldManager is kubectl's own for rollout.
const fieldManager = "kubectl-rollout"

// verbRun is a verb with its flags.
type verbRun struct {
	steer.Verb
	targets
	streams genericiooptions.IOStreams
	print   *genericclioptions.PrintFlags
	manager string
	dryRun  util.DryRunStrategy
}

func verbCommand(v steer.Verb, config *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) *cobra.Command {
	r := &verbRun{Verb: v, streams: streams, print: genericclioptions.NewPrintFlags("").WithTypeSetter(scheme.Scheme)}
	c := &cobra.Command{
		Use: v.Name + " (NAME | TYPE NAME | TYPE/NAME) [flags]", DisableFlagsInUseLine: true, Short: v.Short, Long: v.Short + ".",
		Run: func(c *cobra.Command, args []string) { util.CheckErr(r.run(c, factoryOf(c, config), args)) },
	}
	r.addTo(c, config)
	r.print.AddFlags(c)
	util.AddDryRunFlag(c)
	util.AddFieldManagerFlagVar(c, &r.manager, fieldManager)
	return c
}

func (r *verbRun) run(c *cobra.Command, f util.Factory, args []string) (err error) {
	if r.dryRun, err = util.GetDryRunStrategy(c); err != nil {
		return err
	}
	if _, err := r.print.ToPrinter(); err != nil { // before anything is changed
		return err
	}
	api, err := f.KubernetesClientSet()
	if err != nil {
		return err
	}
	infos, err := r.find(f, args)
	if len(infos) == 0 && err == nil {
		fmt.Fprintln(r.streams.ErrOut, "No resources found.")
	}
	errs := []error{err}
	for _, info := range infos {
		errs = append(errs, r.one(c.Context(), api, info))
	}
	return utilerrors.NewAggregate(errs)
}

func (r *verbRun) one(ctx context.Context, api kubernetes.Interface, info *resource.Info) error {
	if _, ok := info.Object.(*appsv1.Deployment); !ok {
		return fmt.Errorf("%s is not a Deployment: rollout %s is for those only", info.ObjectName(), r.Name)
	}
	client := steer.Client{API: api, Manager: r.manager, DryRun: steerDryRun(r.dryRun)}
	d, done, err := client.Do(ctx, r.Verb, info.Namespace, info.Name)
	if err != nil {
		return err
	}
	r.print.NamePrintFlags.Operation = done
	printer, err := util.PrintFlagsWithDryRunStrategy(r.print, r.dryRun).ToPrinter()
	if err != nil {
		return err
	}
	return printer.PrintObj(d, r.streams.Out)
}

func steerDryRun(dryRun util.DryRunStrategy) steer.DryRun {
	switch dryRun {
	case util.DryRunClient:
		return steer.DryRunClient
	case util.DryRunServer:
		return steer.DryRunServer
	}
	return steer.DryRunNone
}
