package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

const configurationPage = "../../docs/reference/configuration.md"

// With UPDATE=1 this writes the page.
func TestConfigurationReference(t *testing.T) {
	want := configurationReference(t)
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(configurationPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(configurationPage); err != nil || string(have) != want {
		t.Errorf("%s is not current (%v): UPDATE=1 go test -run %s ./cmd/rookery", configurationPage, err, t.Name())
	}
}

func configurationReference(t *testing.T) string {
	intro, err := os.ReadFile("testdata/configuration-intro.md")
	if err != nil {
		t.Fatal(err)
	}
	var index []string
	var tables strings.Builder
	group := ""
	_, f := settings()
	f.VisitAll(func(setting *pflag.Flag) {
		if cli.GroupOf(setting) != group {
			group = cli.GroupOf(setting)
			index = append(index, fmt.Sprintf("[%s](#%s)", group, strings.ReplaceAll(strings.ToLower(group), " ", "-")))
			fmt.Fprintf(&tables, "\n## %s\n| key | flag, environment variable | type | default | meaning |\n", group)
			tables.WriteString("|---|---|---|---|---|\n")
		}
		tables.WriteString(referenceRow(setting))
	})
	return strings.Replace(string(intro), "GROUPS", strings.Join(index, " · "), 1) + tables.String()
}

var (
	defaultInWords = regexp.MustCompile(` \(default: (.*)\)$`)
	codeInUsage    = regexp.MustCompile(`'rookery [^']*'|--[a-z-]+|\b(https|s3)://[^\s;,]+|\b[A-Z]+=[A-Z]+%?|\*`)
)

func referenceRow(setting *pflag.Flag) string {
	markdown := func(text string) string {
		return codeInUsage.ReplaceAllStringFunc(text, func(code string) string { return "`" + strings.Trim(code, "'") + "`" })
	}
	meaning, initial := setting.Usage, "none"
	if words := defaultInWords.FindStringSubmatch(meaning); words != nil {
		meaning, initial = strings.TrimSuffix(meaning, words[0]), markdown(words[1])
	} else if setting.DefValue != "" {
		initial = "`" + setting.DefValue + "`"
	}
	kind := typeOf(setting)
	if ofSite(setting) && setting.Annotations[siteAnnotation][0] == "" {
		kind += ", site"
	}
	return fmt.Sprintf("| `%s` | `--%[1]s`<br>`%s` | %s | %s | %s |\n",
		setting.Name, variableOf(setting.Name), kind, initial, markdown(meaning))
}
