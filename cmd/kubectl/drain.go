package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	draincmd "k8s.io/kubectl/pkg/cmd/drain"
	"k8s.io/kubectl/pkg/cmd/util"

	"github.com/rundigitalplatform/rookery/control/drain"
)

const (
	waitFlag  = "wait-for-volumes"
	offFlag   = "off"
	drainHelp = `

 A Compose service that has written files outside its volumes needs --delete-emptydir-data, as an emptyDir does.

 Before the pods, drain copies their replicated volumes to a node that can take them, unless one is in sync. After ` +
		`the pods, it waits until the replicated volumes of the node have moved; --timeout is for all of that. ` +
		`It fails if a volume cannot leave, and names the local volumes, which stay. The leader drains a node that has ` +
		`replicated volumes, so that goes on if this command is killed: see "rookery operations".

 With --off, the nodes then give up their votes, so that the site works while they are switched off, even with one ` +
		`machine of three. They are uncordoned and vote again when they have booted.`
)

// drainVolumesToo has drain end when the replicated volumes have left the nodes, and not say "drained" before that.
func drainVolumesToo(kubectl *cobra.Command, config *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) {
	for _, c := range kubectl.Commands() {
		if c.Name() != "drain" {
			continue
		}
		c.Long += drainHelp
		wait := c.Flags().Bool(waitFlag, true, "If true, wait until the replicated volumes have left the node too.")
		off := c.Flags().Bool(offFlag, false, "If true, take the node's vote too, so that it can be switched off.")
		podsOnly := c.Run
		c.Run = func(c *cobra.Command, args []string) {
			if *off && (!*wait || util.GetFlagString(c, "pod-selector") != "") {
				util.CheckErr(errors.New("--off empties the whole node: leave out --pod-selector and --" + waitFlag))
			}
			factory := factoryOf(c, config)
			d, err := newVolumeDrain(c, factory, streams)
			util.CheckErr(err)
			site, err := newSiteDrain(d, factory, *off)
			util.CheckErr(err)
			util.CheckErr(site.check(context.Background(), args, util.GetFlagString(c, "selector")))
			if !util.GetFlagBool(c, deleteDataFlag) {
				util.CheckErr(site.refuseLostFiles(context.Background()))
			}
			if *wait {
				util.CheckErr(d.drainAll(c, args, factory, streams))
			} else {
				podsOnly(c, args)
			}
			if *off && !d.scope.DryRun {
				util.CheckErr(site.switchOff(context.Background()))
			}
		}
	}
}

// newVolumeDrain reads the flags of c.
func newVolumeDrain(c *cobra.Command, factory util.Factory, streams genericiooptions.IOStreams) (d volumeDrain, _ error) {
	client, err := factory.KubernetesClientSet()
	if err != nil {
		return d, err
	}
	dryRun, err := util.GetDryRunStrategy(c)
	if err != nil {
		return d, err
	}
	selector, err := labels.Parse(util.GetFlagString(c, "pod-selector"))
	if err != nil {
		return d, fmt.Errorf("read --pod-selector: %w", err)
	}
	d = volumeDrain{
		scope: drain.Scope{
			Pods: selector, DryRun: dryRun != util.DryRunNone,
			IfAlone: " (for a reboot the data can stay: --" + waitFlag + "=false)",
		},
		client: client, out: streams.Out, errOut: streams.ErrOut,
	}
	if timeout := util.GetFlagDuration(c, "timeout"); timeout > 0 {
		d.deadline = time.Now().Add(timeout)
	}
	return d, nil
}

// drainAll drains the pods and then the volumes, by the flags of c. If the pods cannot be drained, the process ends.
func (d volumeDrain) drainAll(c *cobra.Command, args []string, factory util.Factory, streams genericiooptions.IOStreams) error {
	if !util.GetFlagBool(c, "disable-eviction") {
		d.warnOfBudgets(context.Background(), args, util.GetFlagString(c, "selector"))
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	first, out := newHandOver(d, c), streams.Out
	first.out = &onceEach{out: out}
	if nodes := util.GetFlagString(c, "selector"); !d.scope.DryRun && (len(args) > 0) != (nodes != "") {
		util.CheckErr(first.run(ctx, args, nodes)) // here, where a second Ctrl-C does not cut its cancellation short
	}
	if !first.lastWord.IsZero() || len(first.gone) > 0 {
		if out = first.out; !d.deadline.IsZero() {
			util.CheckErr(c.Flags().Set("timeout", max(time.Until(d.deadline).Round(time.Second), time.Second).String()))
		}
	}

	// A command's output is set when it is made, so the pods are drained by a second one with the same flags.
	held := &drainedLines{out: out}
	pods := draincmd.NewCmdDrain(factory, genericiooptions.IOStreams{In: streams.In, Out: held, ErrOut: streams.ErrOut})
	pods.Flags().VisitAll(func(f *pflag.Flag) { util.CheckErr(f.Value.Set(c.Flag(f.Name).Value.String())) })
	evicted := context.AfterFunc(ctx, func() { util.CheckErr(errors.New("interrupted")) }) // kubectl takes no context
	pods.Run(c, args)
	evicted()
	for _, line := range first.gone {
		fmt.Fprintln(out, line)
	}

	d.scope.Nodes, d.drained = held.nodes, string(held.lines)
	return d.run(ctx)
}

// drainedLine is what kubectl writes, in one piece, when the pods of a node are gone. It is never translated.
var drainedLine = regexp.MustCompile(`^node/(\S+) drained( \(.*\))?\n$`)

// drainedLines passes on the output of kubectl's drain, but keeps the lines that call a node drained.
type drainedLines struct {
	out   io.Writer
	lines []byte
	nodes []string
}

func (d *drainedLines) Write(text []byte) (int, error) {
	match := drainedLine.FindSubmatch(text)
	if match == nil {
		return d.out.Write(text)
	}
	d.lines, d.nodes = slices.Concat(d.lines, text), append(d.nodes, string(match[1]))
	return len(text), nil
}
