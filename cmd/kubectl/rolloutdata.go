package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"
	"k8s.io/cli-runtime/pkg/resource"
	"k8s.io/kubectl/pkg/cmd/util"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/checkpoint/undo"
)

const withDataHelp = `

 With --with-data the replicated volumes go back too, to their state just before the update, and so do all workloads of ` +
	`that update. It shows what will be replaced, and asks. What it replaces is kept: see "rookery volumes kept".`

// dataUndo is `rollout undo --with-data`. It only shows and asks; the leader does the work.
type dataUndo struct {
	genericiooptions.IOStreams
	withData, yes bool
	client        undo.Client
}

// undoDataToo gives kubectl's undo the flag --with-data.
func undoDataToo(verb *cobra.Command, config *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) {
	d, stock := &dataUndo{IOStreams: streams}, verb.Run
	verb.Long += withDataHelp
	verb.Flags().BoolVar(&d.withData, "with-data", false, "Also restore the replicated volumes to their state before the update.")
	verb.Flags().BoolVar(&d.yes, "yes", false, "With --with-data, do not ask.")
	verb.Run = func(c *cobra.Command, args []string) {
		switch {
		case d.withData:
			util.CheckErr(d.run(c, factoryOf(c, config), args))
		case d.yes:
			util.CheckErr(errors.New("--yes is for --with-data: add that, or leave it out"))
		default:
			stock(c, args)
		}
	}
}

func (d *dataUndo) run(c *cobra.Command, f util.Factory, args []string) error {
	ctx := c.Context()
	dryRun, err := util.GetDryRunStrategy(c)
	if err != nil {
		return err
	}
	w, err := d.target(c, f, args)
	if err != nil {
		return err
	}
	cp, err := d.client.Choose(ctx, w, util.GetFlagInt64(c, "to-revision"))
	if errors.As(err, new(undo.Refusal)) { // which may quote a Checkpoint's status
		return errors.New(printers.EscapeTerminal(err.Error()))
	} else if err != nil {
		return err
	}
	if !cp.Undoing() {
		if err := d.preview(ctx, cp); err != nil || dryRun != util.DryRunNone {
			return err
		}
		if !d.yes && !d.agreed("Go back?") {
			return errors.New(`nothing was changed, because the answer was not "yes"; --yes does not ask`)
		}
	} else if d.say("An undo to Checkpoint %s is under way.", cp.Name); dryRun != util.DryRunNone {
		return nil
	}
	d.say("Stopping the pods and restoring the volumes. This continues if the command is interrupted.")
	if cp, err = d.client.Checkpoints.UndoWithData(ctx, cp.Ref()); err != nil {
		return err
	}
	return d.report(cp)
}

// target finds the one workload that the command names, and makes the clients.
func (d *dataUndo) target(c *cobra.Command, f util.Factory, args []string) (w checkpoint.Workload, err error) {
	if util.GetFlagString(c, "output") != "" {
		return w, errors.New("--with-data prints no object: leave out --output")
	}
	named := targets{selector: util.GetFlagString(c, "selector"), files: resource.FilenameOptions{
		Filenames: util.GetFlagStringSlice(c, "filename"), Kustomize: util.GetFlagString(c, "kustomize"),
		Recursive: util.GetFlagBool(c, "recursive"),
	}}
	infos, err := named.find(f, args)
	if err != nil {
		return w, err
	}
	if len(infos) != 1 {
		return w, fmt.Errorf("--with-data takes one workload, and this names %d: the others of its update go back with it",
			len(infos))
	}
	config, err := f.ToRESTConfig()
	if err != nil {
		return w, err
	}
	d.client, err = undo.NewClient(config)
	w.Namespace, w.Kind, w.Name = infos[0].Namespace, infos[0].Mapping.GroupVersionKind.Kind, infos[0].Name
	return w, err
}

func (d *dataUndo) report(cp *checkpoint.Checkpoint) error {
	undone := cp.Status.Outcome.Undone
	if undone == nil {
		return fmt.Errorf("somebody else has restored Checkpoint %s meanwhile", cp.Name)
	}
	for _, line := range undone.Workloads {
		d.say("%s", line)
	}
	d.say("The volumes are as they were at %s, and the pods start.", moment(cp.Status.TakenAt.Time))
	if kept := cp.Status.Restore.Kept; len(kept) > 0 {
		d.say("The replaced data is kept as %s: see `rookery volumes kept`.", strings.Join(kept, ", "))
	}
	if len(undone.Left) > 0 {
		return fmt.Errorf("not all workloads went back: %s", printers.EscapeTerminal(strings.Join(undone.Left, "; ")))
	}
	return nil
}

func moment(t time.Time) string {
	return fmt.Sprintf("%s (%s ago)", t.Local().Format(time.DateTime), duration.HumanDuration(time.Since(t)))
}

func (d *dataUndo) say(format string, args ...any) {
	fmt.Fprintln(d.Out, printers.EscapeTerminal(fmt.Sprintf(format, args...)))
}

func (d *dataUndo) agreed(question string) bool {
	fmt.Fprintf(d.ErrOut, "%s (yes/no) ", question)
	line, err := bufio.NewReader(d.In).ReadString('\n')
	answer := strings.ToLower(strings.TrimSpace(line))
	return (err == nil || err == io.EOF) && (answer == "yes" || answer == "y")
}
