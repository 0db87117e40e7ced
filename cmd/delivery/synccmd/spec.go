package synccmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/client"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// specOptions are the flags that `add` and `set` share. Only those that were given change a spec.
type specOptions struct {
	flags                       *pflag.FlagSet
	interval, timeout, minReady time.Duration
}

func specFlags(c *cobra.Command) *specOptions {
	f := c.Flags()
	o := &specOptions{flags: f}
	f.String("branch", "", "The Git branch (default: the repository's default branch)")
	f.String("tag", "", "The Git tag; it may be moved")
	f.String("commit", "", "The whole hash of a Git commit")
	f.String("peer", "", "The peer that has the directory (default: this one)")
	f.Bool("plain-http", false, "Reach the registry without TLS")
	f.String("path", "", "The directory or file to render (default: the top)")
	f.StringArray("key", nil, "A file with a public key (SSH, OpenPGP, cosign) by which revisions must be signed")
	f.Var(cli.Duration(&o.interval, delivery.DefaultInterval), "interval", "How often the origin is asked and drift corrected")
	cli.Group(f, "Origin", "branch", "tag", "commit", "peer", "plain-http", "path", "key", "interval")

	f.StringArray("var", nil, "NAME=VALUE for ${site.NAME}")
	f.StringArray("variables-from", nil, "configmap/NAME or secret/NAME in the source's namespace, whose keys are variables")
	f.String("target-namespace", "", "The namespace of objects that name none (default: the source's, or 'default')")
	f.String("service-account", "", "The ServiceAccount whose rights the source has (default: a new one)")
	f.String("window", "", "When updates may begin, such as 'Sat,Sun 02:00-05:00 Europe/Berlin' (default: always)")
	f.Var(cli.Duration(&o.timeout, delivery.DefaultTimeout), "timeout", "How long an update may take to become healthy")
	f.Var(cli.DurationOrZero(&o.minReady, delivery.DefaultMinReady), "min-ready", "How long it has to stay healthy")
	f.String("prune", "safe", "What is deleted when it leaves the origin: safe (no claims or namespaces), all or never")
	f.String("undo", "auto", "What a failed update takes back: auto, data, version or never")
	cli.Group(f, "Updates", "var", "variables-from", "target-namespace", "service-account", "window", "timeout",
		"min-ready", "prune", "undo")
	return o
}

// groupRest puts the flags that have no group into one.
func groupRest(c *cobra.Command) {
	var rest []string
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if cli.GroupOf(f) == "" {
			rest = append(rest, f.Name)
		}
	})
	cli.Group(c.Flags(), "Other flags", rest...)
}

// text is the value of a flag that was given, or "".
func (o *specOptions) text(name string) string {
	if !o.flags.Changed(name) {
		return ""
	}
	return o.flags.Lookup(name).Value.String()
}

func (o *specOptions) list(name string) []string {
	return o.flags.Lookup(name).Value.(pflag.SliceValue).GetSlice()
}

// apply changes a spec by the flags, and by an origin unless that is empty. peer is the one on this machine.
func (o *specOptions) apply(spec *delivery.Spec, origin, peer string) (err error) {
	if spec.Origin, err = o.origin(spec.Origin, origin, peer); err != nil {
		return err
	}
	for name, field := range map[string]*string{
		"path": &spec.Path, "target-namespace": &spec.TargetNamespace, "service-account": &spec.ServiceAccountName,
		"window": &spec.Window, "secret": &spec.SecretName,
	} {
		*field = cmp.Or(o.text(name), *field)
	}
	if strings.EqualFold(spec.Window, "always") {
		spec.Window = ""
	}
	if o.flags.Changed("interval") {
		spec.Interval.Duration = o.interval
	}
	if o.flags.Changed("timeout") {
		spec.Timeout.Duration = o.timeout
	}
	if o.flags.Changed("min-ready") {
		spec.MinReady = &metav1.Duration{Duration: o.minReady}
	}
	return errors.Join(
		choose(&spec.Prune, "prune", o.text("prune"), delivery.PruneSafe, delivery.PruneAll, delivery.PruneNever),
		choose(&spec.Undo, "undo", o.text("undo"), delivery.UndoAuto, delivery.UndoData, delivery.UndoVersion, delivery.UndoNever),
		o.variables(spec), o.keys(spec),
	)
}

// unset takes settings back, by the names of their flags, and variables, as var/NAME.
func unset(spec *delivery.Spec, names []string) error {
	spec.Variables, spec.Git = maps.Clone(spec.Variables), clone(spec.Git)
	for _, name := range names {
		variable, isVariable := strings.CutPrefix(name, "var/")
		_, isSet := spec.Variables[variable]
		switch {
		case isVariable && isSet:
			delete(spec.Variables, variable)
		case isVariable:
			return fmt.Errorf("the source has no variable %q of its own: `rookery sync show` lists them", variable)
		case (name == "branch" || name == "tag" || name == "commit") && spec.Git != nil:
			spec.Git = &delivery.Git{URL: spec.Git.URL}
		case name == "path":
			spec.Path = ""
		case name == "key":
			spec.Keys = nil
		case name == "secret":
			spec.SecretName = ""
		case name == "variables-from":
			spec.VariablesFrom = nil
		case name == "target-namespace":
			spec.TargetNamespace = ""
		case name == "window":
			spec.Window = ""
		default:
			return fmt.Errorf("--unset %s: it takes %s", name, unsettable)
		}
	}
	return nil
}

const unsettable = "var/NAME, branch, tag, commit, path, key, secret, variables-from, target-namespace or window"

func choose[T ~string](field *T, flag, word string, choices ...T) error {
	at := slices.IndexFunc(choices, func(choice T) bool { return strings.EqualFold(string(choice), word) })
	switch {
	case at >= 0:
		*field = choices[at]
	case word != "":
		return fmt.Errorf("--%s is %q, and must be one of %s", flag, word, strings.ToLower(fmt.Sprint(choices)))
	}
	return nil
}

// origin is a copy of was, or what text names, with the flags for its kind.
func (o *specOptions) origin(was delivery.Origin, text, peer string) (is delivery.Origin, err error) {
	reference, isOCI := strings.CutPrefix(text, "oci://")
	switch {
	case text == "":
		is = delivery.Origin{Git: clone(was.Git), OCI: clone(was.OCI), Directory: clone(was.Directory), Bundle: was.Bundle}
	case isOCI:
		is.OCI = &delivery.OCI{Reference: reference}
	case strings.HasPrefix(text, "/") || strings.HasPrefix(text, "."):
		is.Directory = &delivery.Directory{Peer: peer}
		if is.Directory.Path, err = filepath.Abs(text); err != nil {
			return is, err
		}
	case strings.Contains(text, ":"):
		is.Git = cmp.Or(clone(was.Git), &delivery.Git{})
		url, branch, named := strings.Cut(text, "#") // as `list` prints it
		if is.Git.URL = url; named {
			is.Git = &delivery.Git{URL: url, Branch: branch}
		}
	default:
		return is, fmt.Errorf("%q is not an origin: write https://HOST/PATH, USER@HOST:PATH, oci://HOST/REPOSITORY:TAG, "+
			"or ./%[1]s for a directory", text)
	}
	for flag, fits := range map[string]bool{
		"branch": is.Git != nil, "tag": is.Git != nil, "commit": is.Git != nil, "plain-http": is.OCI != nil,
		"peer": is.Directory != nil, "key": is.Git != nil || is.OCI != nil,
	} {
		if o.flags.Changed(flag) && !fits {
			return is, fmt.Errorf("--%s does not apply to this kind of origin: leave it out", flag)
		}
	}
	switch branch, tag, commit := o.text("branch"), o.text("tag"), o.text("commit"); {
	case branch+tag+commit != "":
		is.Git.Branch, is.Git.Tag, is.Git.Commit = branch, tag, commit
	case o.flags.Changed("plain-http"):
		is.OCI.PlainHTTP = o.text("plain-http") == "true"
	case is.Directory != nil:
		if is.Directory.Peer = cmp.Or(o.text("peer"), is.Directory.Peer); is.Directory.Peer == "" {
			return is, errors.New("this machine is not a peer: say with --peer which one has the directory")
		}
	}
	return is, nil
}

func clone[T any](p *T) *T {
	if p == nil {
		return nil
	}
	return new(*p)
}

func (o *specOptions) variables(spec *delivery.Spec) (err error) {
	for _, assignment := range o.list("var") {
		name, value, ok := strings.Cut(assignment, "=")
		if !ok || name == "" {
			return fmt.Errorf("--var %q: write NAME=VALUE", assignment)
		}
		if err := client.SetVariable(spec, name, value); err != nil {
			return err
		}
	}
	if o.flags.Changed("variables-from") {
		spec.VariablesFrom, err = client.ParseVariablesFrom(o.list("variables-from"))
	}
	return err
}

func (o *specOptions) keys(spec *delivery.Spec) error {
	if o.flags.Changed("key") {
		spec.Keys = nil
	}
	for _, path := range o.list("key") {
		key, err := cli.ReadText(path, nil)
		if err == nil {
			_, err = fetch.ParseKey(key)
		}
		if err != nil {
			return fmt.Errorf("--key %s: %w", path, err)
		}
		spec.Keys = append(spec.Keys, key)
	}
	return nil
}
