package synccmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli/clitest"
)

func command() *cobra.Command {
	root, sync := &cobra.Command{Use: "rookery"}, Command("h1", "")
	root.AddCommand(sync)
	cli.Finish(root)
	return sync
}

func TestCommandsOfMessagesExist(t *testing.T) {
	clitest.Quoted(t, "../../..", clitest.Exists(command().Root()))
}

func TestHelp(t *testing.T) { clitest.Help(t, command) }

func TestReference(t *testing.T) {
	cobra.EnableCommandSorting = false
	page := "# Sync commands\n\nThe verbs of `rookery sync`. All take the [cluster flags](commands.md#cluster-flags). " +
		"[The guide](../guides/sync.md) shows their use.\n\nThe page is generated with " +
		"`UPDATE=1 go test -run TestReference ./cmd/delivery/synccmd`; a test compares it with the program.\n"
	for _, c := range command().Commands() {
		page += clitest.Section(c)
	}
	clitest.Page(t, "../../../docs/reference/sync-commands.md", page)
}

// A wrong file must not take the place of a key that works.
func TestLoginsAreChecked(t *testing.T) {
	private, public, err := fetch.NewIdentity()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "key.pub")
	if err := os.WriteFile(path, public, 0o600); err != nil {
		t.Fatal(err)
	}
	spec := delivery.Spec{Origin: delivery.Origin{Git: &delivery.Git{URL: "git@git.example:r.git"}}}
	had := map[string][]byte{delivery.SecretIdentity: private, delivery.SecretKnownHosts: append([]byte("git.example "), public...)}
	for flag, fails := range map[string]bool{"ssh-key": true, "known-hosts": true, "ca-file": true, "age-key": true, "password-file": false} {
		c := &cobra.Command{}
		logins := loginFlags(c)
		c.Flags().Set(flag, path)
		if _, _, err := logins.read(c, spec, had); (err != nil) != fails {
			t.Errorf("--%s with a public key: %v", flag, err)
		}
	}
}

func TestAdd(t *testing.T) {
	for line, want := range map[string]string{
		"s https://h/r.git --tag v1 --var a=b=c,d --min-ready 0 --undo DATA": "tag: v1|a: b=c,d|minReady: 0s|undo: Data|namespace: kube-system",
		"shop/s oci://h/r:1 --plain-http --interval 1d":                      "reference: h/r:1|plainHTTP: true|interval: 24h|namespace: shop",
		"s /srv/site --variables-from secret/v":                              "peer: h1|path: /srv/site|secret: v",
		"s https://h/r.git#stable":                                           "url: https://h/r.git\n|branch: stable",
		"s site":                                                             "./site for a directory",
		"s /srv/site --branch main":                                          "--branch does not apply",
		"s /srv/site -n shop":                                                "leave out the namespace",
		"shop/s /srv/site -n other":                                          "leave out one of the two",
		"s https://h/r.git --branch a --tag b":                               "at most one",
		"s https://me:secret@h/r.git":                                        "has a password",
		"s https://h/r.git --var DB_PASSWORD=hunter2":                        "--variables-from",
		"s https://h/r.git --var city":                                       "NAME=VALUE",
		"s https://h/r.git --prune yes":                                      "safe all never",
		"s https://h/r.git --window Sunday":                                  "no times",
	} {
		var out strings.Builder
		root := command().Root()
		root.SetOut(&out)
		root.SetArgs(strings.Fields("sync add --dry-run " + line))
		if err := root.Execute(); err != nil {
			out.WriteString(err.Error())
		}
		for part := range strings.SplitSeq(want, "|") {
			if !strings.Contains(out.String(), part) {
				t.Errorf("add %s: %q is missing in:\n%s", line, part, &out)
			}
		}
	}
}
