package bundlecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/pflag"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/client"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
	"github.com/rundigitalplatform/rookery/cmd/internal/bundlerequest"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/failover"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// atSite takes a step with the bundle's Source. dir is empty.
func atSite(ctx context.Context, r bundlerequest.Request, dir string, out io.Writer) error {
	c, err := connect(r.ClusterFlags)
	if err != nil {
		return err
	}
	if r.Step == bundlerequest.Offer {
		awaitKind(ctx, c)
	}
	source, exists, err := sourceOf(ctx, c, r)
	if err != nil {
		return err
	}
	if r.Step == bundlerequest.Follow {
		return c.Follow(ctx, source, out)
	}
	if err := untar(r.Archive, dir); err != nil {
		return fmt.Errorf("unpack the bundle's files: %w", err)
	}
	switch r.Step {
	case bundlerequest.Diff:
		changed, err := c.Diff(ctx, source, dir, out)
		if err == nil && !changed {
			fmt.Fprintln(out, "its files change no object")
		}
		if err != nil && !exists && len(r.VariablesFrom) == 0 {
			return fmt.Errorf("%w\nThere is no source %s yet. Give variables with --var or --variables-from, and age keys with --secret age, after "+
				"`rookery -n kube-system create secret generic age --from-file=sops.agekey=FILE`", err, r.Name)
		}
		return err
	case bundlerequest.Offer:
		if !exists {
			err = c.Add(ctx, source, nil)
		} else if r.Secret != "" {
			spec := source.Spec
			err = c.Patch(ctx, source, map[string]any{"spec": map[string]any{"secretName": r.Secret}})
			source.Spec = spec // the rest changes with the files
		}
		if err != nil {
			return err
		}
		return c.Offer(ctx, source, dir, delivery.Bundle{Serial: r.Serial, Signer: r.Signer})
	}
	return fmt.Errorf("this version has no step %q", r.Step)
}

// awaitKind gives a cluster that has just been made, or updated, a minute to serve Sources. If it does not, the next
// request says so.
func awaitKind(ctx context.Context, c *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		if _, err := c.List(ctx, delivery.SiteNamespace); !apierrors.IsNotFound(err) || !backoff.Sleep(ctx, time.Second/4) {
			return
		}
	}
}

func connect(clusterFlags []string) (*client.Client, error) {
	rules, overrides := clientcmd.NewDefaultClientConfigLoadingRules(), &clientcmd.ConfigOverrides{}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	cli.ClusterFlags(flags, &rules.ExplicitPath, overrides)
	if err := flags.Parse(clusterFlags); err != nil {
		return nil, err
	}
	kubeconfig := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, overrides)
	config, err := kubeconfig.ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	if auth := overrides.AuthInfo; auth.Token != "" && auth.ClientCertificate == "" { // a server takes a certificate first
		config.CertFile, config.CertData, config.KeyFile, config.KeyData = "", nil, "", nil
	}
	if overrides.ClusterInfo.Server == "" {
		new(failover.Finder).Redirect(config, kubeconfig, os.Stderr)
	}
	return client.New(config)
}

// sourceOf is the bundle's Source as it is to be, also if it does not exist yet.
func sourceOf(ctx context.Context, c *client.Client, r bundlerequest.Request) (source *delivery.Source, exists bool, err error) {
	source, err = c.Get(ctx, delivery.SiteNamespace, r.Name)
	switch exists = err == nil; {
	case apierrors.IsNotFound(err):
		source = &delivery.Source{ObjectMeta: metav1.ObjectMeta{Namespace: delivery.SiteNamespace, Name: r.Name}}
		source.Spec.Bundle, err = &delivery.Bundle{}, nil
	case err != nil:
		return nil, false, err
	case source.Spec.Bundle == nil:
		return nil, true, fmt.Errorf("the source %s does not follow bundles: remove it, or pack with another --name", r.Name)
	case source.Spec.Bundle.Serial > r.Serial:
		return nil, true, fmt.Errorf("bundle %d is older than bundle %d, which the source %s has",
			r.Serial, source.Spec.Bundle.Serial, r.Name)
	}
	source.Spec.Path = r.Path
	if r.Secret != "" {
		source.Spec.SecretName = r.Secret
	}
	for name, value := range r.Variables {
		err = errors.Join(err, client.SetVariable(&source.Spec, name, value))
	}
	if len(r.VariablesFrom) > 0 && err == nil {
		source.Spec.VariablesFrom, err = client.ParseVariablesFrom(r.VariablesFrom)
	}
	return source, exists, err
}

func untar(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	return fetch.Untar(f, dir)
}
