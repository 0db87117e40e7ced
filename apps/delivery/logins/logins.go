// Package logins chooses from the .dockerconfigjson of a Source's Secret: for artifacts, charts, URLs and images alike.
package logins

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// errMalformed stands in for the parser's error, which could quote a password.
var errMalformed = errors.New(delivery.SecretRegistries +
	" of the Source's Secret is malformed: make it with `rookery create secret docker-registry`")

// For returns a .dockerconfigjson with only the login for an address, HOST/PATH; nil if there is none. That is the entry
// with the longest path that contains the address. Failing that, a key that is a URL counts for its whole host, as in Docker.
func For(config []byte, address string) ([]byte, error) {
	var all struct{ Auths map[string]json.RawMessage }
	if len(config) > 0 && json.Unmarshal(config, &all) != nil {
		return nil, errMalformed
	}
	host, dir := split(address)
	var entry json.RawMessage
	longest := 0
	for _, key := range slices.Sorted(maps.Keys(all.Auths)) {
		bare := strings.TrimPrefix(strings.TrimPrefix(key, "https://"), "http://")
		switch keyHost, keyDir := split(bare); {
		case keyHost != host:
		case strings.HasPrefix(dir, keyDir) && len(keyDir) > longest:
			entry, longest = all.Auths[key], len(keyDir)
		case bare != key && entry == nil:
			entry = all.Auths[key]
		}
	}
	if entry == nil {
		return nil, nil
	}
	return json.Marshal(map[string]any{"auths": map[string]any{address: entry}})
}

// Credential is [For], decoded; auth.EmptyCredential if there is none.
func Credential(config []byte, address string) (auth.Credential, error) {
	only, err := For(config, address)
	if only == nil {
		return auth.EmptyCredential, err
	}
	store, err := credentials.NewMemoryStoreFromDockerConfig(only) // of several entries for a host, it keeps a random one
	if err != nil {
		return auth.EmptyCredential, errMalformed
	}
	host, _, _ := strings.Cut(address, "/")
	return store.Get(context.Background(), host)
}

// split returns the canonical host of an address, and its path with a slash at each end.
func split(address string) (host, dir string) {
	host, dir, _ = strings.Cut(address, "/")
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		host = "docker.io"
	}
	return host, strings.TrimSuffix(path.Clean("/"+dir), "/") + "/"
}
