package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

const referencePage = "../../docs/reference/commands.md"

// referenceHead has ´ for Markdown's backquote.
const referenceHead = `# Commands

This page has Rookery's own verbs, as ´rookery VERB --help´ explains them. Every other verb is kubectl's, such as ´get´, ´apply´, ´logs´ and ´rollout´; ´rookery kubectl --help´ lists those, and kubectl plugins on ´PATH´ work too. The verbs of ´rookery compose´ follow Docker's habits, and have [their own page](compose-commands.md).

The page is generated with ´UPDATE=1 go test -run TestCommandReference ./cmd/rookery´; a test compares it with the program.

## What all verbs share

| topic | rule |
|---|---|
| Mistakes | An unknown verb, an unknown flag or a stray argument is an error with exit code 1. The message names the nearest known word. |
| Empty values | An empty argument or value, as an unset shell variable gives, is an error. So are two different values for a flag that takes one. Settings and cluster flags may be empty, and their last value wins. |
| Output | Verbs that report take ´-o json´ and ´-o yaml´; ´-o wide´ is the table. Where ´--json´ exists, it prints the same JSON on one line. |
| Lists | ´list´ and ´ls´ work wherever a verb lists. A peer without a quorum lists its last known state; the command then says so, and exits with 3. |
| Namespaces | An object is ´NAMESPACE/NAME´, or ´NAME´ with ´-n NAMESPACE´. Lists show all namespaces (´-A´) unless ´-n´ is given. |
| Kinds | ´svc/NAME´, ´pvc/NAME´ and ´node/NAME´ work as for kubectl. Without ´-n´, a namespace that is called like the kind wins. |
| Dry runs | ´--dry-run=client´ and ´--dry-run=server´ both mean ´--dry-run´. |
| Durations | ´90s´, ´1h30m´, ´30d´, ´1d12h´, ´2w´. A day is 24 hours. kubectl's verbs and ´--request-timeout´ take no days or weeks. |
| Questions | ´y´ or ´yes´ agrees. ´-y´ or ´--yes´ skips the question. |
| Progress | Long transfers show bytes, rate and, where the size is known, the time left on standard error: one redrawn line on a terminal, otherwise a line every 5 s. |
| Configuration | ´--config FILE´ names the configuration file of this machine's peer, for kubectl's verbs too. The default is ´ROOKERY_CONFIG´, or ´/etc/rookery/config.yaml´. Only ´peers add´ means something else by it. |

## Cluster flags

A verb that talks to a cluster uses the first of: ´--kubeconfig´, ´KUBECONFIG´, the administrator's kubeconfig of the peer on this machine (which needs root), ´~/.kube/config´, and a pod's service account. These flags override it, as they do for kubectl. A verb's own flag of the same name wins.

Impersonation (´--as´) applies to the Kubernetes API only. Verbs that use Rookery's own API, such as ´status´ and ´peers´, refuse it.

`

// The page of all commands is what the tree says.
func TestCommandReference(t *testing.T) {
	want := commandReference(rootCommand())
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(referencePage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	if string(have) != want {
		t.Errorf("%s is out of date: UPDATE=1 go test -run TestCommandReference ./cmd/rookery writes it anew", referencePage)
	}
}

func commandReference(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(referenceHead, "´", "`"))
	var clusterFlags []*pflag.Flag
	target.flags.VisitAll(func(f *pflag.Flag) { clusterFlags = append(clusterFlags, f) })
	b.WriteString(flagTable("flag", clusterFlags) + "\n## Verbs\n\n| group | verbs |\n|---|---|\n")
	for _, group := range root.Groups() {
		var links []string
		for _, c := range root.Commands() {
			if c.GroupID == group.ID && !c.Hidden {
				links = append(links, fmt.Sprintf("[%s](#rookery-%[1]s)", c.Name()))
			}
		}
		fmt.Fprintf(&b, "| %s | %s |\n", group.Title, strings.Join(links, ", "))
	}
	tables := map[string]*cobra.Command{}
	for c := range cli.All(root) {
		if c.HasParent() && !c.Hidden {
			b.WriteString(commandSection(c, tables))
		}
	}
	return b.String()
}

// commandSection does not repeat a group of flags that an earlier command has: tables has those that were written.
func commandSection(c *cobra.Command, tables map[string]*cobra.Command) string {
	var b strings.Builder
	level := strings.Repeat("#", min(strings.Count(c.CommandPath(), " ")+1, 3))
	fmt.Fprintf(&b, "\n%s %s\n\n%s.", level, c.CommandPath(), c.Short)
	if cli.TakesArguments(c) {
		fmt.Fprintf(&b, " Usage: `%s %s`.", c.Parent().CommandPath(), c.Use)
	}
	fmt.Fprintf(&b, "\n\n```sh\n%s\n```\n", strings.ReplaceAll("\n"+c.Example, "\n  ", "\n")[1:])
	if c.Long != "" {
		fmt.Fprintf(&b, "\n%s\n", markdown(c.Long))
	}
	var repeated []string
	for _, group := range cli.FlagGroups(c) {
		var own []*pflag.Flag
		for _, f := range group.Flags {
			if f != c.Root().Flag("config") {
				own = append(own, f)
			}
		}
		switch table := flagTable(group.Title, own); {
		case len(own) == 0 || group.Title == cli.ClusterGroup:
		case tables[table] != nil && group.Title != "Flags":
			first := tables[table].CommandPath()
			repeated = append(repeated, fmt.Sprintf("[%s](#%s)", group.Title, strings.ReplaceAll(first, " ", "-")))
		default:
			tables[table] = c
			b.WriteString("\n" + table)
		}
	}
	if len(repeated) > 0 {
		fmt.Fprintf(&b, "\nIt also has these groups of flags from above: %s.\n", strings.Join(repeated, ", "))
	}
	return b.String()
}

// markdown is a Long with one line for each paragraph, and its indented lines as blocks of text.
func markdown(long string) string {
	var b strings.Builder
	inBlock := false
	for _, line := range strings.Split(cli.Paragraphs(long, 1<<20)+"\n", "\n") {
		switch indented := strings.HasPrefix(line, " "); {
		case indented && !inBlock:
			b.WriteString("\n```text\n")
		case !indented && inBlock:
			b.WriteString("```\n\n")
		}
		if inBlock = strings.HasPrefix(line, " "); !inBlock {
			line = quoted.ReplaceAllString(line, "$1`$2`")
		}
		b.WriteString(line + "\n")
	}
	return strings.TrimSpace(strings.ReplaceAll(b.String(), "\n\n\n", "\n\n"))
}

// quoted is a command in help, which has no backquotes.
var quoted = regexp.MustCompile(`(^|[ (])'((?:sudo |rookery |peers )[^']*)'`)

func flagTable(title string, flags []*pflag.Flag) string {
	if word, _, _ := strings.Cut(title, " "); word[1:] == strings.ToLower(word[1:]) { // not DNS or OpenID
		title = strings.ToLower(title[:1]) + title[1:]
	}
	table := fmt.Sprintf("| %s | meaning |\n|---|---|\n", title)
	for _, f := range flags {
		shown := *f
		if f.Name == "name" && f.DefValue != "" {
			shown.DefValue = "the hostname"
		}
		spelling, meaning := cli.Describe(&shown)
		pipes := strings.NewReplacer("|", `\|`)
		table += fmt.Sprintf("| `%s` | %s |\n", pipes.Replace(spelling), pipes.Replace(quoted.ReplaceAllString(meaning, "$1`$2`")))
	}
	return table
}
