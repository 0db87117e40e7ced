package podman

import (
	"context"
	"fmt"
	"os"

	"github.com/containers/image/v5/docker/reference"
	"github.com/containers/image/v5/pkg/docker/config"
	"github.com/containers/image/v5/types"

	"github.com/rundigitalplatform/rookery/runtime"
)

// machineAuthFile has the logins that are for all pods of this machine. Those in the user's home are that user's own.
func machineAuthFile() string { return fmt.Sprintf("/run/containers/%d/auth.json", os.Getuid()) }

// system has containers/image use auth, or with nil the machine's logins, and no others.
func (r *Runtime) system(auth *runtime.RegistryAuth) *types.SystemContext {
	sys := &types.SystemContext{SystemRegistriesConfPath: r.registries, AuthFilePath: r.authFile, DockerDisableV1Ping: true}
	if auth != nil {
		sys.DockerAuthConfig = &types.DockerAuthConfig{Username: auth.Username, Password: auth.Password}
	}
	return sys
}

// authAt returns the login for ref if name is at the same registry, and otherwise nil: a mirror or a search registry
// must not learn the password. The login for a short name is Docker Hub's.
func authAt(name, ref string, auth *runtime.RegistryAuth) *runtime.RegistryAuth {
	at, errName := reference.ParseNormalizedNamed(name)
	of, errRef := reference.ParseNormalizedNamed(ref)
	if errName != nil || errRef != nil || reference.Domain(at) != reference.Domain(of) {
		return nil
	}
	return auth
}

// checkAccess fails if Podman could pull name only with a login that the caller may not use. Podman cannot be told to
// use none: version 4.3 reads its user's home whatever it is sent, and later ones do so for the mirrors of a pull with a
// password. So where it could find such a login, the registry is first asked without it.
func (r *Runtime) checkAccess(ctx context.Context, name string, auth *runtime.RegistryAuth) error {
	if !r.hasOtherLogin(name, auth) {
		return nil
	}
	if _, err := r.resolve(ctx, name, auth); err != nil {
		return fmt.Errorf("pull image %s: %w (pods use their imagePullSecrets and %s, not root's other logins)",
			name, err, r.authFile)
	}
	return nil
}

// hasOtherLogin tells whether Podman may find another login than [Runtime.system] has, for a registry or its mirrors.
func (r *Runtime) hasOtherLogin(name string, auth *runtime.RegistryAuth) bool {
	_, sources, err := r.sources(name)
	if err != nil {
		return false // Podman refuses the name or its registries.conf too, and says why
	}
	for _, source := range sources {
		at := source.Reference.Name()
		given := authAt(at, name, auth)
		if given != nil && given.Username != "" {
			continue
		}
		allowed, errAllowed := config.GetCredentials(r.system(given), at)
		for _, file := range []string{r.authFile, ""} { // "": all the default ones
			sys := &types.SystemContext{SystemRegistriesConfPath: r.registries, AuthFilePath: file}
			found, err := config.GetCredentials(sys, at)
			if errAllowed != nil || err != nil || found != allowed && found != (types.DockerAuthConfig{}) {
				return true
			}
		}
	}
	return false
}
