package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/restmapper"

	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/network/ingress"
)

// partRequest is what the flags ask to restore into a running cluster.
func (o *restoreOptions) partRequest() (restore.Request, error) {
	r := restore.Request{Namespace: cmp.Or(o.namespace, metav1.NamespaceDefault), As: o.as, Peer: o.peer,
		EmptyVolumes: o.emptyVolumes, WithoutSecrets: o.withoutSecrets}
	if wrong := validation.IsDNS1123Subdomain(r.As); r.As != "" && len(wrong) > 0 {
		return r, fmt.Errorf("--as %s is no name of a claim: "+
			"use lower case letters, digits and dashes; the namespace stays", r.As)
	}
	return r, nil
}

// restorePart takes a namespace or a claim into the running cluster.
func restorePart(c *cobra.Command, o *restoreOptions, file restore.File, progress *meter) error {
	ctx, out := c.Context(), c.OutOrStdout()
	if o.output.Structured() {
		out = c.ErrOrStderr()
	}
	request, err := o.partRequest()
	if err != nil {
		return err
	}
	cluster, err := dialCluster()
	if err != nil {
		return err
	}
	client, err := dialVolumes()
	if err != nil {
		return err
	}
	cluster.Pools = client.Pools
	contents, err := o.readRequested(c, file, &request)
	if err != nil {
		return err
	}
	o.aliases = contents.Aliases
	describeRead(contents.Backup, out)
	plan, err := cluster.Plan(ctx, contents, request)
	if err != nil {
		tellNewerKept(ctx, client, contents.Made, request, nil, out)
		return errors.Join(err, errors.New("nothing was changed"))
	}
	err = o.output.Print(c.OutOrStdout(), plan, func() error {
		fmt.Fprintf(out, "Namespace %s in the backup of %s, %s ago:\n\n",
			request.Namespace, contents.Made.Format(time.RFC3339), ago(time.Since(contents.Made)))
		return describePlan(plan, request.Namespace, o.aliases, out)
	})
	if err != nil {
		return err
	}
	tellNewerKept(ctx, client, contents.Made, request, plan, out)
	if goOn, err := o.consent(interruptible(c.Context(), c.InOrStdin()), out, plan, request); !goOn {
		return err
	}
	return o.applyPart(ctx, cluster, plan, request, o.filler(client, file, progress.around(out)))
}

// readRequested is readPart for a request. It resolves --claim among the claims of the backup, which the cluster may lack.
func (o *restoreOptions) readRequested(c *cobra.Command, file restore.File, r *restore.Request) (*restore.Contents, error) {
	var failed error
	read, services := map[string]*restore.Contents{}, map[string][]string{}
	each := func(obj runtime.Object) {
		if template := workloads.TemplateOf(obj); template != nil && template.Labels[compose.ProjectLabel] != "" {
			addServices(services, obj.(metav1.Object).GetNamespace(), template.Spec)
		}
	}
	list := func(_ context.Context, namespace string) (all []alias.Claim, _ error) {
		if read[namespace] == nil && failed == nil {
			read[namespace], failed = o.readPart(c, file, restore.Options{Namespace: namespace, Each: each})
		}
		if failed != nil {
			return nil, failed
		}
		for _, claim := range read[namespace].Claims() {
			all = append(all, withServices(alias.Of(claim), services))
		}
		return all, nil
	}
	if o.claim != "" {
		var err error
		if r.Namespace, r.Claim, err = (resolver{c, list}).whole(o.claim); failed != nil {
			return nil, failed
		} else if errors.As(err, new(unknownClaim)) {
			return nil, fmt.Errorf("in the backup, %w", err)
		} else if err != nil {
			return nil, err
		}
	}
	_, err := list(c.Context(), r.Namespace)
	return read[r.Namespace], err
}

// readPart reads the backup with the objects of a namespace, with the keys of Secrets of the user and of this peer.
func (o *restoreOptions) readPart(c *cobra.Command, file restore.File, part restore.Options) (*restore.Contents, error) {
	keys, err := restore.ReadSecretsKeys(o.keysFrom)
	if err != nil {
		return nil, err
	}
	here := configured()
	own, err := here.secretsKeys().Read()
	if err != nil && !errors.Is(err, fs.ErrPermission) { // the backup may have all keys; if not, the plan says so
		fmt.Fprintf(c.ErrOrStderr(), "This peer's keys are not used: %v\n", err)
	}
	part.SecretsKeys, part.Salvage = append(keys, own...), o.salvage
	return file.Read(c.Context(), part)
}

// consent tells whether a plan is to be carried out, and asks for that where the flags do not say.
func (o *restoreOptions) consent(in io.Reader, out io.Writer, plan *restore.Plan, request restore.Request) (bool, error) {
	left := o.leftOut(plan, request)
	if plan.Changes() > 0 && left != nil {
		fmt.Fprintf(out, "%v\n\n", left)
	}
	switch {
	case plan.Changes() == 0 && left != nil:
		return false, errors.Join(errors.New("nothing was restored"), left)
	case o.dryRun:
		_, err := fmt.Fprintln(out, "This was a dry run: nothing was changed.")
		return false, err
	case plan.Changes() > 0 && !o.yes:
		fmt.Fprint(out, "Type yes to restore it: ")
		if !cli.Agreed(in) {
			return false, errors.New("nothing was changed: type yes, or give --yes")
		}
	}
	return true, nil
}

// applyPart carries a plan out, and says what came of it.
func (o *restoreOptions) applyPart(ctx context.Context, cluster restore.Cluster, plan *restore.Plan,
	request restore.Request, filler restore.Filler) error {
	out, left := filler.Out, o.leftOut(plan, request)
	notes, err := cluster.Apply(ctx, plan, func(targets map[string]restore.Target) error {
		return filler.Targets(ctx, targets)
	})
	for _, note := range notes {
		fmt.Fprintln(out, note)
	}
	switch {
	case err != nil:
		return errors.Join(err, errors.New("the restore is not complete: run it again to restore what is missing"))
	case left != nil:
		return errors.Join(errors.New("the restore has left something out"), left)
	case plan.Changes() == 0:
		fmt.Fprintf(out, "Nothing is missing, and nothing was changed. To get a claim's files once more:\n  %s\n",
			o.command("--claim "+o.aliases.Name(request.Namespace+"/"+cmp.Or(request.Claim, "CLAIM"))+" --as NAME"))
	case request.Claim != "":
		fmt.Fprintf(out, "Claim %s is restored.\n", o.aliases.Name(request.Namespace+"/"+cmp.Or(request.As, request.Claim)))
	default:
		fmt.Fprintf(out, "Namespace %s is restored. Its pods start by themselves.\n", request.Namespace)
	}
	return nil
}

// leftOut says what of the backup a plan does not bring back although it was asked for, and what to do; nil: nothing.
func (o *restoreOptions) leftOut(plan *restore.Plan, r restore.Request) error {
	var errs []error
	claims := plan.Occupied
	if plan.Changes() == 0 { // no object is missing, so it is data that is wanted
		claims = slices.Concat(claims, plan.Intact)
	}
	for _, claim := range claims {
		errs = append(errs, fmt.Errorf("claim %s exists, and its data is never overwritten: "+
			"to get the files in the backup, restore them beside it:\n  %s",
			o.aliases.In(r.Namespace, cmp.Or(r.As, claim)),
			o.command(fmt.Sprintf("--claim %s --as %s-restored", o.aliases.Name(r.Namespace+"/"+claim), cmp.Or(r.As, claim)))))
	}
	if len(plan.Unserved) > 0 {
		errs = append(errs, fmt.Errorf("the cluster does not have the kinds %s: install their definitions, then run this again",
			strings.Join(plan.Unserved, ", ")))
	}
	return errors.Join(errs...)
}

func describePlan(plan *restore.Plan, namespace string, aliases alias.Set, out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "ACTION\tKIND\tNAME\tNOTE")
	for _, s := range plan.Steps {
		note := s.Note
		if s.Action == restore.Keep {
			note = strings.TrimSuffix("it exists; "+note, "; ")
		}
		if s.Kind == "PersistentVolumeClaim" {
			s.Name = aliases.In(namespace, s.Name)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", s.Action, s.Kind, s.Name, strings.ReplaceAll(note, "\n", "; "))
	}
	fmt.Fprintln(w)
	if err := w.Flush(); err != nil {
		return err
	}
	for _, warning := range plan.Warnings {
		fmt.Fprintf(out, "WARNING: %s\n\n", warning)
	}
	return nil
}

func dialCluster() (c restore.Cluster, err error) {
	cfg, err := clientConfig()
	if err != nil {
		return c, err
	}
	cfg.QPS = -1                           // requests are made one at a time
	cfg.WarningHandler = rest.NoWarnings{} // of deprecated kinds, which the user did not choose here
	client, err := kubernetes.NewForConfig(cfg)
	if err == nil {
		c.Dynamic, err = dynamic.NewForConfig(cfg)
	}
	if err != nil {
		return c, fmt.Errorf("read kubeconfig: %w", err)
	}
	c.Client, c.Kinds = client, restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(client.Discovery()))
	c.TakenHosts = func(ctx context.Context, ing *networkingv1.Ingress) ([]string, error) {
		return ingress.TakenHosts(ctx, client, ing)
	}
	return c, nil
}
