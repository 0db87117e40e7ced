package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"
	"k8s.io/cli-runtime/pkg/resource"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubectl/pkg/cmd/util"

	"github.com/rundigitalplatform/rookery/checkpoint"
)

const withDataHelp = `

 With --with-data the replicated volumes go back too, to their state just before the update, and so do all workloads of ` +
	`that update. It shows what will be replaced, and asks. What it replaces is kept: see "rookery volumes kept".`

// dataUndo is `rollout undo --with-data`. It only shows and asks; the leader does the work.
type dataUndo struct {
	genericiooptions.IOStreams
	withData, yes bool
	api           kubernetes.Interface
	checkpoints   *checkpoint.Client
}

// undoDataToo gives kubectl's undo the flag --with-data.
func undoDataToo(undo *cobra.Command, config *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) {
	d, stock := &dataUndo{IOStreams: streams}, undo.Run
	undo.Long += withDataHelp
	undo.Flags().BoolVar(&d.withData, "with-data", false, "Also restore the replicated volumes to their state before the update.")
	undo.Flags().BoolVar(&d.yes, "yes", false, "With --with-data, do not ask.")
	undo.Run = func(c *cobra.Command, args []string) {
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
	cp, err := d.choose(ctx, w, util.GetFlagInt64(c, "to-revision"))
	if err != nil {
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
	d.say("Stopping the pods and restoring the volumes. This goes on if the command is interrupted.")
	if cp, err = d.checkpoints.UndoWithData(ctx, cp.Ref()); err != nil {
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
	if d.api, err = f.KubernetesClientSet(); err != nil {
		return w, err
	}
	d.checkpoints, err = checkpoint.NewClient(config)
	w.Namespace, w.Kind, w.Name = infos[0].Namespace, infos[0].Mapping.GroupVersionKind.Kind, infos[0].Name
	return w, err
}

// choose finds the Checkpoint to go back to. number is that of --to-revision, or 0.
func (d *dataUndo) choose(ctx context.Context, w checkpoint.Workload, number int64) (*checkpoint.Checkpoint, error) {
	all, err := d.checkpoints.List(ctx, w.Namespace)
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("list the Checkpoints of namespace %s: %w", w.Namespace, err)
	}
	history, err := d.checkpoints.History(ctx, w)
	if err != nil {
		return nil, err
	}
	cp, err := chooseCheckpoint(checkpoint.Of(all, w.Kind, w.Name), w, history, number)
	if err != nil {
		return nil, fmt.Errorf("nothing was changed, because %s/%s %w", strings.ToLower(w.Kind), w.Name, err)
	}
	return cp, nil
}

// chooseCheckpoint is given the workload's, the newest first. Its error continues a sentence that names the workload.
// It never falls back to an older one, which would take back more than the user expects.
func chooseCheckpoint(own []*checkpoint.Checkpoint, w checkpoint.Workload, h checkpoint.History, number int64) (
	*checkpoint.Checkpoint, error) {
	if i := slices.IndexFunc(own, (*checkpoint.Checkpoint).Undoing); i >= 0 {
		return own[i], nil
	}
	list := fmt.Sprintf("`rookery -n %s get checkpoints`", w.Namespace)
	i := slices.IndexFunc(own, func(cp *checkpoint.Checkpoint) bool {
		was, _ := cp.Workload(w.Kind, w.Name)
		v := h.Version(was.Revision)
		return number == 0 || v != nil && v.Number == number
	})
	switch {
	case i < 0 && number != 0:
		return nil, fmt.Errorf("has no Checkpoint with the data of revision %d: see %s", number, list)
	case i < 0:
		return nil, errors.New("has no Checkpoint. One is taken before each update of a workload with replicated volumes, " +
			"and expires after some days; without --with-data only the version goes back")
	}
	switch cp := own[i]; {
	case !cp.LeaderUndoes():
		return nil, fmt.Errorf("was updated by %s, which would apply the new version again: use `rookery sync undo --with-data`. "+
			"If it has no good revision, `rookery sync remove` it, and try this again half a minute later",
			cp.Spec.By)
	case cp.Restored():
		return nil, fmt.Errorf("has gone back to Checkpoint %s already: --to-revision chooses an earlier one of %s", cp.Name, list)
	case cp.Pending():
		return nil, errors.New("has an update of which no pod has started, so its data is unchanged: leave out --with-data")
	case cp.Status.Phase != checkpoint.Taken || cp.DeletionTimestamp != nil:
		return nil, fmt.Errorf("was updated without snapshots (%s): --to-revision chooses an earlier one of %s",
			printers.EscapeTerminal(cp.Status.Message), list)
	case slices.ContainsFunc(own, (*checkpoint.Checkpoint).Holding):
		return nil, fmt.Errorf("is being restored from another Checkpoint: see %s", list)
	}
	return own[i], nil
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
		d.say("What they had until now is kept as %s: see `rookery volumes kept`.", strings.Join(kept, ", "))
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
