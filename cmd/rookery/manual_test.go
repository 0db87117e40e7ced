package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli/clitest"
	"github.com/rundigitalplatform/rookery/cmd/internal/kubectlargs"
)

var (
	shellWord  = regexp.MustCompile(`'[^']*'|"[^"]*"|\$\(|&&|\|\||[;()]|(?:[^\s;()'"$]|\$[^\s(])+(?:'[^']*'|"[^"]*")?`)
	endsWords  = regexp.MustCompile(`^(\$\(|&&|\|\||[;()|&<]|\d?>.*|<<.*)$`)
	runsNext   = regexp.MustCompile(`^(\$|sudo|-E|exec|time|watch|env|--|\w+=.*|h\d)$`)
	plainWord  = regexp.MustCompile(`^[a-z][a-z-]*$`)
	inlineCode = regexp.MustCompile("`([^`]+)`")
)

// commandsIn returns the arguments of each call of rookery in lines of shell.
func commandsIn(text string) (commands [][]string) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", " ")) {
		var words []string
		for _, word := range append(shellWord.FindAllString(line, -1), ";") {
			comment := strings.HasPrefix(word, "#")
			if !comment && !endsWords.MatchString(word) {
				if unquoted := strings.Trim(word, `'"`); word[0] == '\'' || word[0] == '"' {
					commands, word = append(commands, commandsIn(unquoted)...), unquoted // as for ssh and sh -c
				}
				words = append(words, word)
				continue
			}
			at := slices.IndexFunc(words, func(w string) bool { return w == "rookery" || w == "./rookery" || w == "bin/rookery" })
			if at == 0 || at > 0 && runsNext.MatchString(words[at-1]) || at == 2 && words[0] == "ssh" {
				commands = append(commands, words[at+1:])
			}
			if words = nil; comment {
				break
			}
		}
	}
	return commands
}

// exists says which verb or flag of a command line the tree lacks. Placeholders are arguments, and so is all that
// follows a placeholder for a verb.
func exists(root *cobra.Command, args []string) error {
	at := kubectlargs.VerbAt(args, ourVerbs(root))
	if at >= 0 && isKubectls(args[at]) {
		return nil
	}
	c := root
	if at >= 0 {
		for args = slices.Concat(args[at:], args[:at]); len(args) > 0 && c.HasSubCommands(); args = args[1:] {
			if sub, _, err := c.Find(args[:1]); err == nil && sub != c {
				c = sub
			} else if cli.TakesArguments(c) || strings.HasPrefix(args[0], "-") {
				break
			} else if plainWord.MatchString(args[0]) {
				return cli.UnknownVerb(c, args[0])
			} else {
				return nil
			}
		}
	}
	c.InitDefaultHelpFlag()
	for _, arg := range args {
		name, _, _ := strings.Cut(strings.Trim(arg, "[],"), "=")
		if long, ok := strings.CutPrefix(name, "--"); ok && plainWord.MatchString(long) && c.Flag(long) == nil ||
			len(name) > 1 && name[0] == '-' && name[1] != '-' && c.Flags().ShorthandLookup(name[1:2]) == nil {
			return fmt.Errorf("`%s` has no flag %s", c.CommandPath(), name)
		}
	}
	return nil
}

// codeIn returns the code blocks and the inline code of a Markdown page. Blocks that are marked as something else than
// shell, such as yaml or text, are left out.
func codeIn(page string) string {
	var code strings.Builder
	fenced, shell := false, false
	for line := range strings.Lines(page) {
		switch language, fence := strings.CutPrefix(strings.TrimSpace(line), "```"); {
		case fence:
			fenced, shell = !fenced, slices.Contains([]string{"", "sh", "bash", "shell", "console"}, language)
		case fenced && !shell:
		case fenced || strings.HasPrefix(line, "    ") && !strings.Contains(line, "`"):
			code.WriteString(line)
		default:
			for _, span := range inlineCode.FindAllStringSubmatch(line, -1) {
				code.WriteString(span[1] + "\n")
			}
		}
	}
	return code.String()
}

// Every verb and flag of rookery that the user's manual names exists.
func TestCommandsOfTheManualExist(t *testing.T) {
	pages := []string{"../../README.md"}
	err := filepath.WalkDir("../../docs", func(path string, d fs.DirEntry, err error) error {
		if path == "../../docs/design" {
			return filepath.SkipDir
		}
		if strings.HasSuffix(path, ".md") {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	root, checked := rootCommand(), 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, args := range commandsIn(codeIn(string(text))) {
			checked++
			if err := exists(root, args); err != nil {
				t.Errorf("%s: rookery %s: %v", strings.TrimPrefix(page, "../../"), strings.Join(args, " "), err)
			}
		}
	}
	if t.Logf("%d commands on %d pages", checked, len(pages)); checked < 100 {
		t.Error("so few that the pages cannot have been read as they are meant")
	}
}

// Every verb and flag that a message quotes exists. The carried programs have this test for theirs.
func TestCommandsOfMessagesExist(t *testing.T) {
	root := rootCommand()
	clitest.Quoted(t, "../..", func(args []string) error {
		if slices.Index(args, guardVerb) == 0 { // only the daemon runs it, and it is in no tree
			return nil
		}
		return exists(root, args)
	})
}

func TestAWrongCommandOnAPageIsFound(t *testing.T) {
	for page, wrong := range map[string]bool{
		"Run `rookery token craete`.":                                   true,
		"```sh\nsudo rookery up \\\n  --detatch\n```":                   true,
		"    ssh pi1 'rookery statsu' | less":                           true,
		"    T=$(rookery token create -Q)":                              true,
		"`rookery -n shop status`":                                      true,
		"`rookery peers remove NAME`, `rookery VERB --any`":             false,
		"`rookery get pods --any`, `journalctl -u rookery --since now`": false,
		"    rookery status | grep -v x # rookery knows":                false,
	} {
		found := slices.ContainsFunc(commandsIn(codeIn(page)), func(args []string) bool { return exists(rootCommand(), args) != nil })
		if found != wrong {
			t.Errorf("%q: a mistake was found: %t", page, found)
		}
	}
}
