package synccmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func listCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the sources, with their revisions and states",
		Example: "  rookery sync list\n  rookery sync list -n shop -o json",
	}
	namespaces, output := cli.NamespaceFilter(c), cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := s.connect(); err != nil {
			return err
		}
		all, err := s.List(c.Context(), namespaces.Only())
		if apierrors.IsForbidden(err) && namespaces.Only() == "" {
			own, _, _ := s.config().Namespace() // connect has read the kubeconfig
			all, err = s.List(c.Context(), own)
		}
		if err != nil {
			return err
		}
		return cmp.Or(output.Print(c.OutOrStdout(), all, func() error { return table(c, all) }), s.outdated.Err())
	}
	return c
}

func table(c *cobra.Command, all []*delivery.Source) error {
	if len(all) == 0 {
		fmt.Fprintln(c.ErrOrStderr(), "There are no sources. `rookery sync add` adds one.")
		return nil
	}
	w := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "NAME\tSTATE\tREVISION\tAPPLIED\tORIGIN")
	var notes []string
	for _, source := range all {
		state, message := plan.State(source)
		revision, applied := "-", "-"
		if current := source.Status.Current; current != nil {
			revision, applied = current.Name, ago(current.Applied.Time)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", plan.Ref(source), state, printable.Line(revision), applied,
			printable.Line(origin(source.Spec)))
		if state != plan.UpToDate {
			notes = append(notes, printable.Line(plan.Ref(source)+": "+message))
		}
		if rejected := source.Status.Rejected; rejected != nil && rejected.Data != "" {
			notes = append(notes, printable.Line(plan.Ref(source)+": "+rejected.Data))
		}
	}
	if len(notes) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(notes, "\n"))
	}
	return w.Flush()
}

func ago(t time.Time) string { return duration.HumanDuration(time.Since(t)) + " ago" }

func origin(spec delivery.Spec) (text string) {
	switch {
	case spec.Git != nil:
		text = spec.Git.URL
		if ref := cmp.Or(spec.Git.Branch, spec.Git.Tag, spec.Git.Commit); ref != "" {
			text += "#" + ref
		}
	case spec.OCI != nil:
		text = "oci://" + spec.OCI.Reference
	case spec.Directory != nil:
		text = spec.Directory.Peer + ":" + spec.Directory.Path
	default:
		text = "bundles"
	}
	if spec.Path != "" {
		text += " (" + spec.Path + ")"
	}
	return text
}

func showCommand(s *session) *cobra.Command {
	c := &cobra.Command{
		Use: "show [NAMESPACE/]NAME", Short: "Show a source's settings, revisions, failures and objects",
		Example: "  rookery sync show site",
	}
	output := cli.OutputFlag(c)
	return s.onSource(c, func(c *cobra.Command, source *delivery.Source) error {
		err := output.Print(c.OutOrStdout(), source, func() error {
			d := details{tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)}
			d.spec(source)
			secret, _ := s.Secret(c.Context(), source) // this user may not read it; if it is missing, the state says so
			d.row("Deploy key", strings.TrimSpace(string(secret[publicIdentity])))
			d.status(source)
			return d.Flush()
		})
		return cmp.Or(err, s.outdated.Err())
	})
}

// details prints labelled rows.
type details struct{ *tabwriter.Writer }

// row prints each value that is not empty on a line.
func (d details) row(label string, values ...string) {
	label += ":"
	for _, value := range values {
		if value != "" {
			fmt.Fprintf(d, "%s\t%s\n", label, printable.Line(value))
			label = ""
		}
	}
}

func (d details) spec(source *delivery.Source) {
	spec := source.Spec
	d.row("Source", plan.Ref(source))
	d.row("Origin", origin(spec)+", every "+cli.FormatDuration(spec.Every()))
	d.row("Account", source.Namespace+"/"+spec.ServiceAccountName)
	d.row("Window", spec.Window)
	d.row("Hold", spec.Hold)
	d.row("Policies", fmt.Sprintf("prune %s, undo %s, timeout %s", cmp.Or(spec.Prune, delivery.PruneSafe),
		cmp.Or(spec.Undo, delivery.UndoAuto), cli.FormatDuration(plan.Timeout(spec))))
	var variables, keys []string
	for _, from := range spec.VariablesFrom {
		if from.Secret != "" {
			variables = append(variables, "from secret/"+from.Secret)
		} else {
			variables = append(variables, "from configmap/"+from.ConfigMap)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Variables)) {
		variables = append(variables, name+"="+spec.Variables[name])
	}
	for _, key := range spec.Keys {
		description, _ := fetch.ParseKey(key)
		keys = append(keys, cmp.Or(description, "an invalid key"))
	}
	d.row("Variables", variables...)
	d.row("Keys", keys...)
}

func (d details) status(source *delivery.Source) {
	status := source.Status
	state, message := plan.State(source)
	if state != plan.Failing || len(status.Failures) == 0 { // else it is among the failures below
		state += ": " + message
	}
	d.row("State", state)
	d.revision("Current", status.Current)
	d.revision("Previous", status.Previous)
	if plan.Forward(status) {
		d.revision("Update", &status.Update.Revision)
	}
	if status.Next != nil {
		d.revision("Next", &status.Next.Revision)
		if opens := plan.Opens(source, time.Now()); time.Until(opens) > 0 {
			d.row("Window opens", opens.Local().Format("Mon 2006-01-02 15:04 MST"))
		}
	}
	if r := status.Rejected; r != nil {
		d.row("Undone", r.Name+", "+ago(r.At.Time), r.Reason, r.Data)
	}
	for _, failure := range status.Failures {
		d.row("Failure", plan.Sentence(failure)+" (first "+ago(failure.Since.Time)+")")
	}
	d.row("Left behind", names(status.Retained)...)
	d.row("Objects", names(status.Inventory)...)
}

func (d details) revision(label string, r *delivery.Revision) {
	if r == nil {
		return
	}
	first := r.Name
	if !r.Applied.IsZero() {
		first += ", applied " + ago(r.Applied.Time)
	}
	if r.Signer != "" {
		first += ", signed by " + r.Signer
	}
	lines := []string{first, r.Message}
	for _, warning := range r.Warnings {
		lines = append(lines, "warning: "+warning)
	}
	d.row(label, lines...)
}

func names(items []delivery.Item) (all []string) {
	for _, item := range items {
		all = append(all, item.String())
	}
	return all
}
