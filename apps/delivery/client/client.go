// Package client reads and writes Sources, and does for `rookery sync` and `rookery bundle` what these ask of one.
package client

import (
	"context"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/manage"
	"github.com/rundigitalplatform/rookery/apps/delivery/revisions"
)

// Client acts with the rights of its configuration. Errors of the API are passed on, wrapped at most.
type Client struct {
	*manage.Client
	config *rest.Config
	api    kubernetes.Interface
}

// New makes no request.
func New(config *rest.Config) (*Client, error) {
	config = rest.CopyConfig(config)
	config.QPS = -1 // the server has its limits
	api, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("make client: %w", err)
	}
	sources, err := manage.New(config)
	if err != nil {
		return nil, err
	}
	return &Client{Client: sources, config: config, api: api}, nil
}

// Revisions are the stored files of a Source.
func (c *Client) Revisions(source *delivery.Source) revisions.Store {
	return revisions.Store{Secrets: c.api.CoreV1(), Source: source}
}

// As is the client's configuration with the rights of a Source's ServiceAccount.
func (c *Client) As(source *delivery.Source) *rest.Config {
	config := rest.CopyConfig(c.config)
	config.Impersonate = rest.ImpersonationConfig{
		UserName: serviceaccount.MakeUsername(source.Namespace, source.Spec.ServiceAccountName),
	}
	return config
}

// Recipe says how the Source's files are rendered now, with the site's variables.
func (c *Client) Recipe(ctx context.Context, source *delivery.Source) (revisions.Recipe, error) {
	recipe := revisions.Recipe{Name: source.Name, Namespace: source.Target(), Path: source.Spec.Path, Variables: map[string]string{}}
	for _, from := range source.Spec.VariablesFrom {
		variables := map[string]string{}
		if err := c.readVariables(ctx, source.Namespace, from, variables); err != nil {
			return revisions.Recipe{}, fmt.Errorf("read the variables of variablesFrom in %s: %w", source.Namespace, err)
		}
		if maps.Copy(recipe.Variables, variables); from.Secret != "" {
			recipe.SecretVariables = slices.AppendSeq(recipe.SecretVariables, maps.Keys(variables))
		}
	}
	slices.Sort(recipe.SecretVariables)
	recipe.SecretVariables = slices.Compact(recipe.SecretVariables)
	maps.Copy(recipe.Variables, source.Spec.Variables)
	return recipe, nil
}

func (c *Client) readVariables(ctx context.Context, namespace string, from delivery.VariablesFrom, into map[string]string) error {
	if from.ConfigMap != "" {
		config, err := c.api.CoreV1().ConfigMaps(namespace).Get(ctx, from.ConfigMap, metav1.GetOptions{})
		if err == nil {
			maps.Copy(into, config.Data)
		}
		return err
	}
	secret, err := c.api.CoreV1().Secrets(namespace).Get(ctx, from.Secret, metav1.GetOptions{})
	if err != nil {
		return err
	}
	for name, value := range secret.Data {
		into[name] = string(value)
	}
	return nil
}

// Offer stores the files of a bundle, and makes them the Source's origin, together with its Spec.Path and
// Spec.Variables. It sets bundle.Digest itself. To offer the same again changes nothing.
func (c *Client) Offer(ctx context.Context, source *delivery.Source, dir string, bundle delivery.Bundle) error {
	archive, err := revisions.Pack(dir, []string{"."}, revisions.Recipe{Serial: bundle.Serial})
	if err != nil {
		return err
	}
	if err := c.Revisions(source).Put(ctx, archive); err != nil {
		return err
	}
	return c.Patch(ctx, source, map[string]any{"spec": map[string]any{
		"path": source.Spec.Path, "variables": source.Spec.Variables, "variablesFrom": source.Spec.VariablesFrom,
		"bundle": map[string]any{"serial": bundle.Serial, "digest": archive.Digest, "signer": bundle.Signer},
	}})
}
