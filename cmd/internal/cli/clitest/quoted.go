package clitest

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

var (
	quotedCommand = regexp.MustCompile("(?:`|&& )rookery ([^`&|]+)")
	formatVerb    = regexp.MustCompile(`%(\[\d\])?[a-z]`)
	plainWord     = regexp.MustCompile(`^[a-z][a-z-]*$`)
)

// placeholder stands for what is filled into a message at run time.
const placeholder = "X"

// Quoted calls check with the arguments of every `rookery …` in a string of the Go source below dir, tests aside, and
// with every verb and flag of earlier releases. dir is the top of the checkout.
func Quoted(t *testing.T, dir string, check func(args []string) error) {
	t.Helper()
	released, err := os.ReadFile(filepath.Join(dir, "test/release/testdata/verbs.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(released)) {
		if err := check(strings.Fields(line)); err != nil {
			t.Errorf("%v, which a release had", err)
		}
	}
	count := 0
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "node_modules", "test", "third_party"}, d.Name()):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		lines, err := quotedIn(path)
		for _, line := range lines {
			if err := check(strings.Fields(line)); err != nil {
				t.Errorf("%s: rookery %s: %v", path, line, err)
			}
		}
		count += len(lines)
		return err
	})
	if t.Logf("%d commands", count); err != nil || count < 100 {
		t.Errorf("the source was not read whole: %v", err)
	}
}

func quotedIn(path string) (lines []string, err error) {
	source, err := os.ReadFile(path)
	if err != nil || !bytes.Contains(source, []byte("`rookery ")) && !bytes.Contains(source, []byte(`ommand("`)) {
		return nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for node := range ast.Preorder(file) {
		for _, match := range quotedCommand.FindAllStringSubmatch(textOf(node, file.Name.Name), -1) {
			lines = append(lines, match[1])
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines), nil
}

// textOf evaluates a string expression as far as the source tells. It knows how package status builds commands.
func textOf(node ast.Node, pkg string) string {
	switch n := node.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); err == nil {
			return formatVerb.ReplaceAllString(text, placeholder)
		}
	case *ast.BinaryExpr:
		return textOf(n.X, pkg) + textOf(n.Y, pkg)
	case *ast.CallExpr:
		text := map[string]string{"status.command": "`rookery", "status.syncCommand": "`rookery sync"}[pkg+"."+fmt.Sprint(n.Fun)]
		if text != "" {
			for _, arg := range n.Args {
				text += " " + textOf(arg, pkg)
			}
			return text + "`"
		}
	}
	return placeholder
}

// Exists returns a check for [Quoted]: the verbs and flags of a command are in the tree of a carried program. A command
// whose first verb root lacks is left to the test of rookery's own tree.
func Exists(root *cobra.Command) func(args []string) error {
	return func(args []string) error {
		c, rest, _ := root.Find(args) // its one error is an unknown first verb
		if c == root {
			return nil
		}
		if root.TraverseChildren { // flags before a verb are those of its parent
			var err error
			if c, rest, err = root.Traverse(args); err != nil {
				return err
			}
		}
		return accepts(c, rest)
	}
}

// accepts says which of the remaining words is no verb or flag of c.
func accepts(c *cobra.Command, rest []string) error {
	c.InitDefaultHelpFlag()
	for i := 0; i < len(rest) && rest[i] != "--"; i++ {
		name, _, hasValue := strings.Cut(rest[i], "=")
		if len(name) < 2 || name[0] != '-' {
			if c.HasSubCommands() && plainWord.MatchString(name) {
				return fmt.Errorf("`%s` has no verb %s", c.CommandPath(), name)
			} else if c.HasSubCommands() {
				return nil // a placeholder for the verb
			}
			continue
		}
		flag := c.Flags().ShorthandLookup(name[1:2])
		if name[1] == '-' {
			flag = c.Flag(name[2:])
		}
		if flag == nil {
			return fmt.Errorf("`%s` has no flag %s", c.CommandPath(), name)
		} else if !hasValue && flag.NoOptDefVal == "" {
			i++
		}
	}
	return nil
}
