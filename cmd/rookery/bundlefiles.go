package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/apply"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cmd/internal/bundlerequest"
)

// bundleFiles hands what a bundle has for the API to the programs that rookery carries.
type bundleFiles struct {
	apply.Bundle
	variables map[string]string
	from      []string // --variables-from
	secret    string
	program   string   // the rookery to ask; empty: this one
	env       []string // is added to its environment
	out       io.Writer
}

// show tells all that the bundle changes. If the plan updates Rookery, the bundle's own program does the rest.
func (f *bundleFiles) show(ctx context.Context, plan *apply.Plan) error {
	fmt.Fprintln(f.out, bundleTitle(f.Info))
	plan.Show(f.out)
	part, carried := f.ProgramFor(runtime.GOARCH)
	if carried && plan.Verified && cluster.Newer(f.Version, version) && len(plan.Updates) > 0 {
		f.program = filepath.Join(f.Dir, part.Name)
	}
	if f.hasManifests() {
		return f.kubectl(ctx, "diff")
	}
	if !f.Has(bundle.Files) {
		return nil
	}
	return f.ask(ctx, bundlerequest.Diff)
}

func (f *bundleFiles) offer(ctx context.Context) error {
	switch {
	case f.hasManifests():
		return f.kubectl(ctx, "apply")
	case f.Has(bundle.Files):
		return f.ask(ctx, bundlerequest.Offer)
	}
	return nil
}

func (f *bundleFiles) hasManifests() bool {
	return slices.ContainsFunc(f.Parts, func(p bundle.Part) bool { return strings.HasPrefix(p.Name, bundle.Manifests+"/") })
}

func (f *bundleFiles) ask(ctx context.Context, step bundlerequest.Step) (err error) {
	program := f.program
	if program == "" {
		if program, err = os.Executable(); err != nil {
			return err
		}
	}
	return askCarried(ctx, program, bundlerequest.Request{
		Step: step, Name: f.Name, Serial: f.Serial, Signer: f.Signer(), Archive: filepath.Join(f.Dir, bundle.Files),
		Path: f.Path, Variables: f.variables, VariablesFrom: f.from, Secret: f.secret, ClusterFlags: target.args(),
	}, f.env, f.out)
}

// kubectl runs a verb on the manifests of format 1. diff is a view only: it fails for a namespace that is still to come.
func (f *bundleFiles) kubectl(ctx context.Context, verb string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	args := slices.Concat([]string{kubectlVerb, verb, "-f", filepath.Join(f.Dir, bundle.Manifests)}, target.args())
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), f.env...), f.out, os.Stderr
	var ended *exec.ExitError
	if err := cmd.Run(); err != nil && (verb != "diff" || !errors.As(err, &ended)) {
		return fmt.Errorf("%s the bundle's manifests: %w", verb, err)
	}
	return nil
}

// askCarried has a rookery's carried program take a step. What that says of a failure is the error.
func askCarried(ctx context.Context, program string, r bundlerequest.Request, env []string, out io.Writer) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, program, bundlerequest.Verb)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), bytes.NewReader(text), out, &said
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 5*time.Second
	if err := cmd.Run(); err != nil && said.Len() > 0 {
		return errors.New(strings.TrimPrefix(strings.TrimSpace(said.String()), "rookery: "))
	} else if err != nil {
		return fmt.Errorf("run %s: %w", program, err)
	}
	_, err = said.WriteTo(os.Stderr)
	return err
}
