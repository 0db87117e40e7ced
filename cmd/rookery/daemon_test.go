package main

import (
	"strings"
	"testing"
)

// What was done before the daemon starts is not done again by it, and ps shows no token.
func TestArgumentsOfTheDaemon(t *testing.T) {
	for given, want := range map[string]string{
		"up --join h1 --token rk1.abc -d":       "up --join h1",
		"join h1 --token=rk1.abc --witness":     "join h1 --witness",
		"up -d --name a":                        "up --name a",
		"up --bundle site.tar.zst --detach":     "up",
		"up --bundle=site.tar.zst -d --name=a":  "up --name=a",
		"up --detach=true --bundle x --port 70": "up --port 70",
	} {
		if got := strings.Join(inForeground(strings.Fields(given)), " "); got != want {
			t.Errorf("%q became %q, want %q", given, got, want)
		}
	}
}
