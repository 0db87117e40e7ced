package perform

import (
	"context"
	"errors"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/client"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
)

// addSource is `rookery sync add` that does not wait for the first revision, or its review.
func addSource(ctx context.Context, config *rest.Config, namespace string, request errand.Source) (
	outcome errand.Outcome, err error) {
	source, secret := &delivery.Source{Spec: request.Spec}, dataOf(request.Secret)
	source.APIVersion, source.Kind = delivery.APIVersion, delivery.Kind
	source.Namespace, source.Name = namespace, request.Name
	if err := checkNew(*source, secret); err != nil {
		return outcome, err
	}
	if source.Spec.SecretName == "" {
		if outcome, err = completeLogins(ctx, source.Spec, secret); err != nil || outcome.HostKey != nil {
			return outcome, err
		}
	}
	sources, err := client.New(config)
	if err != nil {
		return outcome, err
	}
	if request.DryRun && outcome.DeployKey != "" {
		outcome.Identity = string(secret[delivery.SecretIdentity])
		return outcome, nil
	} else if request.DryRun {
		r := &review{config: config, sources: sources, source: source, secret: secret, variables: request.SecretVariables}
		return r.do(ctx, request.KeepNamespace), nil
	}
	if err := checkUnused(ctx, sources, source); err != nil {
		return outcome, err
	}
	if err := sources.AllowPorts(ctx, namespace, request.AllowPorts); err != nil {
		return outcome, err
	}
	if err := sources.AddVariables(ctx, source, dataOf(request.SecretVariables)); err != nil {
		return outcome, err
	}
	return outcome, sources.Add(ctx, source, secret)
}

func dataOf(values map[string]string) map[string][]byte {
	data := map[string][]byte{}
	for key, value := range values {
		data[key] = []byte(value)
	}
	return data
}

// checkUnused fails if a Source of that name exists.
func checkUnused(ctx context.Context, sources *client.Client, source *delivery.Source) error {
	_, err := sources.Get(ctx, source.Namespace, source.Name)
	if err == nil {
		return fmt.Errorf("%w in %s: choose another name",
			apierrors.NewAlreadyExists(delivery.Resource().GroupResource(), source.Name), source.Namespace)
	} else if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// checkNew refuses a request before any server is asked for it.
func checkNew(source delivery.Source, secret map[string][]byte) error {
	switch {
	case len(validation.IsDNS1123Label(source.Name)) > 0:
		return fmt.Errorf("%q is no name for a Source: use at most 63 lower-case letters, digits and dashes", source.Name)
	case len(secret) > 0 && source.Spec.SecretName != "":
		return errors.New("secretName names a Secret that has all logins and keys: send none beside it")
	case secret[delivery.SecretUsername] != nil && secret[delivery.SecretPassword] == nil:
		return errors.New("a user name needs a password or an access token")
	case source.Spec.ServiceAccountName == "": // it gets one
		source.Spec.ServiceAccountName = source.Name
	}
	return source.Validate().ToAggregate()
}

// completeLogins adds a deploy key to the Secret of an SSH origin that has none. If the server is not known, it only
// returns its host key, for a person to compare.
func completeLogins(ctx context.Context, spec delivery.Spec, secret map[string][]byte) (outcome errand.Outcome, _ error) {
	err := fetch.Check(fetch.Request{Origin: spec.Origin, Secret: secret})
	if errors.Is(err, fetch.ErrUnknownHost) && secret[delivery.SecretKnownHosts] == nil {
		known, fingerprints, err := fetch.ScanHost(ctx, spec.Git.URL)
		return errand.Outcome{HostKey: &errand.HostKey{Fingerprints: fingerprints, KnownHosts: string(known)}}, err
	}
	if err != nil || spec.Git == nil || strings.HasPrefix(spec.Git.URL, "http") || secret[delivery.SecretIdentity] != nil {
		return outcome, err
	}
	private, public, err := fetch.NewIdentity()
	secret[delivery.SecretIdentity], secret[delivery.SecretIdentity+".pub"] = private, public
	return errand.Outcome{DeployKey: strings.TrimSpace(string(public))}, err
}
