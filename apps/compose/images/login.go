package images

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/containers/image/v5/pkg/docker/config"
	"github.com/containers/image/v5/types"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// secretName is that of the imagePullSecret for an image's repository.
func secretName(name string) string {
	return fmt.Sprintf("registry-login-%.4x", sha256.Sum256([]byte(repository(name))))
}

// MachineLogin is [Catalog.Login] with what `podman login` and `docker login` have stored for this user.
func MachineLogin(repository string) ([]byte, error) {
	login, err := config.GetCredentials(&types.SystemContext{AuthFilePath: os.Getenv("REGISTRY_AUTH_FILE")}, repository)
	if err != nil {
		return nil, fmt.Errorf("read the login for %s: %w", repository, err)
	}
	if login.Username == "" || login.Password == "" {
		return nil, nil
	}
	entry := map[string]string{"username": login.Username, "password": login.Password}
	return json.Marshal(map[string]any{"auths": map[string]any{repository: entry}})
}

// LoginOf returns this machine's login for a chosen image; nil if there is none. Whoever may edit the namespace may have
// written the choice, and reads the Secret, so only the repositories that the Compose files name have one.
func (c *Catalog) LoginOf(image compose.Image) ([]byte, error) {
	name := repository(image.Reference)
	if !slices.ContainsFunc(c.groups(nil), func(g group) bool { return repository(g.name()) == name }) {
		return nil, nil
	}
	return c.Login(name)
}

// checkLogin takes the login from a choice that the peers have as a public image.
func (c *Catalog) checkLogin(g group, all []candidate) {
	choice := c.Choices[g.key()]
	same := slices.DeleteFunc(all, func(other candidate) bool { return !choice.is(other) })
	if len(same) > 0 && !slices.ContainsFunc(same, func(other candidate) bool { return other.Private }) {
		choice.Login = ""
		c.Choices[g.key()] = choice
	}
}

// Guess returns the images of the services without a choice, for a user who may not ask the peers. They go by their
// names. Whether they need a login is not known, so each but Docker's official ones gets one if this machine has it.
func (c *Catalog) Guess() (map[string]compose.Image, error) {
	all := c.Images()
	for _, g := range c.groups(nil) {
		if _, chosen := c.Choices[g.key()]; chosen || !g.hasRegistry() || strings.HasPrefix(g.name(), "docker.io/library/") {
			continue
		}
		login, err := c.Login(repository(g.name()))
		if err != nil {
			return nil, err
		}
		for _, s := range g.services {
			if login != nil {
				all[s.Name] = compose.Image{Reference: g.name(), Login: secretName(g.name())}
			}
		}
	}
	return all, nil
}
