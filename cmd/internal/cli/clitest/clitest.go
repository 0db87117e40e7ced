// Package clitest generates the reference pages of the verbs that the carried programs have, and checks their help
// and the commands that messages quote.
package clitest

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// Page fails the test unless the file has this text. With UPDATE=1 it writes the file first.
func Page(t *testing.T, path, want string) {
	t.Helper()
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(path); err != nil || string(have) != want {
		t.Errorf("%s is out of date (%v): this test writes it anew with UPDATE=1", path, err)
	}
}

// Section is a verb's part of a page, without the flags of these names.
func Section(c *cobra.Command, without ...string) string {
	text := fmt.Sprintf("\n## %s\n\n%s. Usage: `%s %s`.\n", c.Name(), c.Short, c.Parent().CommandPath(), c.Use)
	text += fmt.Sprintf("\n```sh\n%s\n```\n", strings.ReplaceAll("\n"+c.Example, "\n  ", "\n")[1:])
	if c.Long != "" {
		text += "\n" + regexp.MustCompile(`'(rookery [^']*)'`).ReplaceAllString(cli.Paragraphs(c.Long, 1<<20), "`$1`") + "\n"
	}
	return text + "\n" + FlagTable(c, without...)
}

// FlagTable lists a command's flags, but those of a kubeconfig and of these names.
func FlagTable(c *cobra.Command, without ...string) string {
	table := "| flag | meaning |\n|---|---|\n"
	for _, group := range cli.FlagGroups(c) {
		for _, f := range group.Flags {
			if group.Title != cli.ClusterGroup && !slices.Contains(without, f.Name) {
				spelling, meaning := cli.Describe(f)
				table += fmt.Sprintf("| `%s` | %s |\n", spelling, meaning)
			}
		}
	}
	return table
}

// Help checks that the help of a verb and of all below it fits a screen, and that their examples parse. verb makes
// it anew, below its root.
func Help(t *testing.T, verb func() *cobra.Command) {
	t.Helper()
	errRan := errors.New("it has run")
	examples := regexp.MustCompile(`rookery (` + verb().Name() + `[^&>\n]*)`)
	words := regexp.MustCompile(`'[^']*'|\S+`)
	for c := range cli.All(verb()) {
		if c.Hidden {
			continue
		}
		for line := range strings.Lines(cli.Help(c, 100)) {
			if len(line) > 101 {
				t.Errorf("a line of the help of %s is wider than 100 columns: %s", c.Name(), line)
			}
		}
		for _, example := range examples.FindAllStringSubmatch(c.Example, -1) {
			root := verb().Root()
			for each := range cli.All(root) {
				each.RunE = func(*cobra.Command, []string) error { return errRan }
			}
			root.SetArgs(words.FindAllString(example[1], -1))
			if err := root.Execute(); !errors.Is(err, errRan) {
				t.Errorf("the example %q: %v", example[0], err)
			}
		}
	}
}
