package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/kept"
)

// restoreFlags are those of `volumes restore`.
type restoreFlags struct {
	*submission
	from, at, as, claim string
	yes, dryRun         bool
}

func volumesRestoreCommand() *cobra.Command {
	c := &cobra.Command{Use: "restore WHAT", Short: "Take a file, a claim, a workload or a project back to a restore point",
		Args: cobra.ExactArgs(1),
		Long: `Restores data that "rookery volumes points" lists: by name with --from, or the newest
that is not later than --at. It shows its plan, and asks. The pods stop and start
again in their present version, and their Source is on hold meanwhile. What is
replaced becomes a restore point itself. A deleted claim is created again. With
--as the data goes into a new claim instead, and nothing stops.

A file or directory in a volume comes back alone, and nothing stops. By default it
gets its newest other version in a snapshot. What it replaces is kept for two days.
` + pointSubjects + `

Without --from and --at, WHAT can be a restore point or the ID of kept data, and all
its claims go back.` + byTheLeader,
		Example: `  rookery volumes restore shop/data --from snapshot/before-upgrade
  rookery volumes restore ./data --at 10m
  rookery volumes restore ./data/notes.txt --at yesterday
  rookery volumes restore ./data/notes.txt --from kept/3f9a1c07be
  rookery volumes restore project/blog --at 'yesterday 23:00'
  rookery volumes restore deployment/web -n shop --at 2h --dry-run
  rookery volumes restore shop/data --at 1d --as data-before
  rookery volumes restore 3f9a1c07be`}
	f := &restoreFlags{submission: operationFlags(c)}
	c.RunE = func(_ *cobra.Command, args []string) error { return f.restore(args[0]) }
	c.Flags().StringVar(&f.from, "from", "", "the restore point, such as snapshot/NAME")
	c.Flags().StringVar(&f.at, "at", "", "a time: '2026-12-26 23:00', 'yesterday 23:00', 03:00, or 8h for so long ago")
	c.Flags().StringVar(&f.as, "as", "", "make it the new claim [NAMESPACE/]NAME")
	c.Flags().StringVar(&f.claim, "claim", "", "of the claims of a restore point or an ID, only [NAMESPACE/]NAME")
	c.Flags().StringP("namespace", "n", "", "the namespace (default: the context's, or that of the kept data)")
	c.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	cli.DryRunFlag(c, &f.dryRun, "only show the plan")
	return c
}

func (f *restoreFlags) restore(what string) (err error) {
	c, request := f.command, restorepoint.Request{Point: f.from, As: f.as}
	for _, name := range []string{"from", "at", "as"} { // as from a variable that is not set
		if c.Flag(name).Changed && c.Flag(name).Value.String() == "" && !keptID.MatchString(what) {
			return fmt.Errorf("--%s is empty: give it a value, or leave it out", name)
		}
	}
	var subject alias.Match
	namespace := c.Flag("namespace").Value.String()
	switch id, isKept := strings.CutPrefix(what, restorepoint.Kept+"/"); {
	case f.from != "" && f.at != "":
		return errors.New("--from and --at each choose the restore point: give one of them")
	case f.from+f.at != "" && f.claim != "":
		return errors.New("with --from or --at, name the claim as the argument, and leave out --claim")
	case f.from+f.at != "":
		subject, err = pointSubject(c, what)
	case keptID.MatchString(id) && (namespace == "" || !isKept && f.as+f.claim != ""):
		return f.restoreKept(id)
	case !restorepoint.IsName(what) && !keptID.MatchString(strings.Split(id, ",")[0]):
		if subject, err = pointSubject(c, what); subject.File {
			subject.Path = compose.ClaimedFile
			if _, err := os.Lstat(what); isPath(what) && errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%s is missing here, but its service still has it: `rookery compose up -d` on its peer puts it back", what)
			}
		}
		if subject.Path == "" || f.claim != "" {
			return errors.Join(err, fmt.Errorf("%q is no restore point, ID of kept data or file in a volume: "+
				"add --from POINT or --at TIME; `rookery volumes points` lists what there is", what))
		}
	case f.claim != "":
		subject, err = pointArgument(c, f.claim)
		request.Point = what
	default:
		subject.Namespace, request.Point = cmp.Or(namespace, contextNamespace()), what
	}
	if err == nil && f.at != "" {
		request.At, err = parseMoment(f.at, time.Now())
	}
	if err != nil {
		return err
	}
	if request.Of = subject.Name; subject.Path != "" {
		return f.restoreFile(subject, request)
	}
	if request.Of == "" && request.Point == "" {
		warnOfBorrowed(c, subject.Namespace)
	}
	return f.restorePoint(subject.Namespace, request)
}

var keptID = regexp.MustCompile(`^[0-9a-f]{10}$`)

func (f *restoreFlags) restorePoint(namespace string, request restorepoint.Request) error {
	var plan restorepoint.Plan
	route := inNamespace(namespace, "restore")
	request.DryRun = true
	if err := callPeer(f.command.Context(), http.MethodPost, route, request, &plan); err != nil {
		return err
	}
	var lines []string
	replaces := false
	for _, step := range plan.Steps {
		format := "Claim %s is created with the data of %s (%s ago), from %s."
		if step.Replaces {
			replaces, format = true, "Claim %s goes back to %s (%s ago), from %s. Its current data is kept."
		}
		lines = append(lines, fmt.Sprintf(format, shownClaim(namespace+"/"+step.To, step.Alias), step.At.Local().Format(time.DateTime),
			ago(max(time.Since(step.At), 0)), step.Point))
	}
	request.DryRun, request.Agreed = false, plan.ID
	return f.confirm(append(lines, plan.Notes...), replaces, route, request)
}

func (f *restoreFlags) restoreKept(id string) error {
	if err := f.qualifyClaims(id); err != nil {
		return err
	}
	var plan restorepoint.KeptPlan
	route, request := "kept/"+id+"/restore", restorepoint.KeptRequest{Claim: f.claim, As: f.as, DryRun: true}
	if err := callPeer(f.command.Context(), http.MethodPost, route, request, &plan); err != nil {
		return err
	}
	for _, claim := range plan.Created {
		plan.Notes = append(plan.Notes, "Claim "+claim+" is created with the kept data.")
	}
	request.DryRun, request.Replace = false, plan.Replaced
	return f.confirm(plan.Notes, len(plan.Replaced) > 0, route, request)
}

// confirm shows a plan, asks if it replaces data, and submits its request.
func (f *restoreFlags) confirm(plan []string, replaces bool, route string, request any) error {
	out := f.command.OutOrStdout()
	if f.detach { // so that a script gets the ID alone
		out = f.command.ErrOrStderr()
	}
	for _, line := range plan {
		fmt.Fprintln(out, printable.Line(line))
	}
	if f.dryRun {
		return nil
	}
	if err := cli.Confirm(f.command, f.yes || !replaces, "Go back to that data?"); err != nil {
		return err
	}
	return f.submit(route, request)
}

// qualifyClaims puts the namespace of -n before --as, and resolves --claim among the claims of some kept data.
func (f *restoreFlags) qualifyClaims(id string) error {
	c := f.command
	if f.as != "" && c.Flag("namespace").Value.String() != "" {
		namespace, name, err := namespacedArgument(c, "claim", f.as)
		if f.as = namespace + "/" + name; err != nil {
			return err
		}
	}
	if f.claim == "" {
		return nil
	}
	var data inventory.KeptData
	if err := callPeer(c.Context(), http.MethodGet, "kept", nil, &data); err != nil {
		return err
	}
	items, _, err := kept.Find(data.Items, id)
	if err != nil {
		return err
	}
	var all []alias.Claim
	for _, k := range items {
		all = alias.WithDeleted(all, k.Claim, cmp.Or(k.Manifest, "{}"))
	}
	if found := alias.Resolve(all, f.claim); len(found) == 1 && found[0].Path == "" && c.Flag("namespace").Value.String() == "" {
		f.claim = found[0].Key() // the ID says the project
		return nil
	}
	namespace, name, err := resolver{c, func(_ context.Context, namespace string) ([]alias.Claim, error) {
		return slices.DeleteFunc(slices.Clone(all), func(c alias.Claim) bool { return c.Namespace != namespace }), nil
	}}.whole(f.claim)
	f.claim = namespace + "/" + name
	return err
}
