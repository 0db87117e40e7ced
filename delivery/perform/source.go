package perform

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/delivery/client"
	"github.com/rundigitalplatform/rookery/delivery/errand"
	"github.com/rundigitalplatform/rookery/delivery/fetch"
)

// addSource is `rookery sync add` that does not wait for the first revision.
func addSource(ctx context.Context, config *rest.Config, namespace string, request errand.Source) (
	outcome errand.Outcome, err error) {
	source, secret := &delivery.Source{Spec: request.Spec}, map[string][]byte{}
	source.APIVersion, source.Kind = delivery.APIVersion, delivery.Kind
	source.Namespace, source.Name = namespace, request.Name
	for key, value := range request.Secret {
		secret[key] = []byte(value)
	}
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
	return outcome, sources.AddWithSecret(ctx, source, secret)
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
