package main

import (
	"context"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/alias/lookup"
)

// askAliases is [lookup.Aliases] for an answer of a peer that has only keys (NAMESPACE/NAME). It needs no cluster.
func askAliases(keys ...string) alias.Set {
	api, err := dialAPI()
	if err != nil {
		return nil
	}
	return lookup.Aliases(context.Background(), api, keys...)
}

// shownKey is how a message names one claim.
func shownKey(key string) string { return askAliases(key).Name(key) }
