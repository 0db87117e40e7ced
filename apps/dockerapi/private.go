package dockerapi

import (
	"context"
	"net/http"
	"slices"

	docker "github.com/moby/moby/api/types/container"
	v1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/third_party/forked/golang/expansion"
)

// maySeePrivate reports whether the caller may read the Secrets of a container's namespace. The view remembers the answer.
func (s *server) maySeePrivate(ctx context.Context, c *instance) (bool, error) {
	if allowed, known := c.view.private.Load(c.Namespace); known {
		return allowed.(bool), nil
	}
	allowed, err := s.cluster.may(ctx, right{Verb: "get", Resource: "secrets", Namespace: c.Namespace})
	if err == nil {
		c.view.private.Store(c.Namespace, allowed)
	}
	return allowed, err
}

// addPrivate adds the variables, and the command and the health check, into which Compose interpolates variables. It adds
// nothing for a caller that may not read Secrets.
func (s *server) addPrivate(ctx context.Context, c *instance, to *inspection) error {
	if allowed, err := s.maySeePrivate(ctx, c); !allowed {
		return err
	}
	values, secrets := map[string]string{}, map[string]*v1.Secret{}
	to.Config.Env = []string{}
	for _, variable := range c.Spec.Env {
		value := expand([]string{variable.Value}, values)[0]
		if variable.ValueFrom != nil {
			from := variable.ValueFrom.SecretKeyRef
			if from == nil { // Compose writes no other
				continue
			}
			if secrets[from.Name] == nil {
				secrets[from.Name] = &v1.Secret{}
				err := s.cluster.call(ctx, http.MethodGet, "/api/v1/namespaces/"+c.Namespace+"/secrets/"+from.Name, nil, secrets[from.Name])
				if err != nil && codeOf(err) != http.StatusNotFound {
					return err
				}
			}
			value = string(secrets[from.Name].Data[from.Key])
		}
		values[variable.Name], to.Config.Env = value, append(to.Config.Env, variable.Name+"="+value)
	}
	to.Config.Entrypoint, to.Config.Cmd = expand(c.Spec.Command, values), expand(c.Spec.Args, values)
	if all := slices.Concat(to.Config.Entrypoint, to.Config.Cmd); len(to.Config.Entrypoint) > 0 { // else the image may have one
		to.Path, to.Args = all[0], all[1:]
	}
	if check := c.options().Container(c.Spec.Name).Healthcheck; check != nil && len(check.Test) > 0 {
		to.Config.Healthcheck = &docker.HealthConfig{
			Test: check.Test, Interval: check.Interval.Duration, Timeout: check.Timeout.Duration,
			StartPeriod: check.StartPeriod.Duration, StartInterval: check.StartInterval.Duration, Retries: check.Retries,
		}
	}
	return nil
}

// expand replaces each $(NAME) that has a value, as the container's peer does.
func expand(words []string, values map[string]string) (all []string) {
	for _, word := range words {
		all = append(all, expansion.Expand(word, expansion.MappingFuncFor(values)))
	}
	return all
}
