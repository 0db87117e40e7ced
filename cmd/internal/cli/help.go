package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mitchellh/go-wordwrap"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// ClusterGroup is the [Group] of the flags of a kubeconfig. Help only names them: they are the same for every verb.
const ClusterGroup = "Cluster flags, as for kubectl"

// FooterKey is the annotation of a command whose value ends its help. It is wrapped as Long is.
const FooterKey = "rookery.io/footer"

const (
	maxWidth = 100
	minWidth = 40
	maxTerm  = 32 // a longer flag has its description on the next line
)

func helpWidth(c *cobra.Command) int {
	return min(max(cmp.Or(columns(c.OutOrStdout()), maxWidth), minWidth), maxWidth)
}

// Help is the help of c for a screen of that many columns: what it does in one line, examples, description, usage,
// verbs and flags.
func Help(c *cobra.Command, width int) string {
	var sections []string
	add := func(title, body string) {
		if body = strings.TrimRight(body, "\n"); body != "" && title != "" {
			sections = append(sections, title+":\n"+body)
		} else if body != "" {
			sections = append(sections, body)
		}
	}
	add("", wrap(c.Short+".", "", width))
	add("Examples", c.Example)
	add("", Paragraphs(c.Long, width))
	add("Usage", usages(c))
	if len(c.Aliases) > 0 {
		add("Aliases", "  "+strings.Join(c.Aliases, ", "))
	}
	for _, group := range append(slices.Clone(c.Groups()), &cobra.Group{Title: "Verbs"}) {
		var rows [][2]string
		for _, sub := range c.Commands() {
			if !sub.Hidden && sub.GroupID == group.ID {
				rows = append(rows, [2]string{fmt.Sprintf("%-*s", sub.NamePadding(), sub.Name()), sub.Short})
			}
		}
		add(group.Title, table(rows, width))
	}
	for _, group := range FlagGroups(c) {
		add(group.Title, group.text(width))
	}
	add("", Paragraphs(c.Annotations[FooterKey], width))
	return strings.Join(sections, "\n\n") + "\n"
}

func usage(c *cobra.Command) string {
	return c.CommandPath() + strings.TrimPrefix(c.Use, c.Name())
}

func usages(c *cobra.Command) string {
	var b strings.Builder
	if TakesArguments(c) || !c.HasSubCommands() || !IsLocal(c) { // else it only holds other commands
		fmt.Fprintf(&b, "  %s [flags]\n", usage(c))
	}
	if c.HasSubCommands() {
		fmt.Fprintf(&b, "  %s VERB\n", c.CommandPath())
	}
	return b.String()
}

// FlagGroup is flags that help lists under one title.
type FlagGroup struct {
	Title string
	Flags []*pflag.Flag
	place int
}

// FlagGroups returns the visible flags of c but --help: those of each [Group] in order, then all others as "Flags",
// then those of [ClusterGroup].
func FlagGroups(c *cobra.Command) (groups []FlagGroup) {
	const last = 1 << 20
	add := func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		group := FlagGroup{Title: cmp.Or(GroupOf(f), "Flags"), place: last - 1}
		if group.Title == ClusterGroup {
			group.place = last
		} else if GroupOf(f) != "" {
			group.place, _ = strconv.Atoi(f.Annotations[groupKey][1]) // Group wrote it
		}
		i := slices.IndexFunc(groups, func(g FlagGroup) bool { return g.Title == group.Title })
		if i < 0 {
			i, groups = len(groups), append(groups, group)
		}
		groups[i].Flags, groups[i].place = append(groups[i].Flags, f), min(groups[i].place, group.place)
	}
	c.LocalFlags().VisitAll(add)
	c.InheritedFlags().VisitAll(add)
	slices.SortStableFunc(groups, func(a, b FlagGroup) int { return a.place - b.place })
	return groups
}

func (g FlagGroup) text(width int) string {
	var rows [][2]string
	var names []string
	for _, f := range g.Flags {
		spelling, meaning := Describe(f)
		if f.Shorthand == "" {
			spelling = "    " + spelling
		}
		rows, names = append(rows, [2]string{spelling, meaning}), append(names, "--"+f.Name)
	}
	if g.Title == ClusterGroup {
		return wrap(strings.Join(names, ", "), "  ", width)
	}
	return table(rows, width)
}

// Describe returns how a flag is written, such as "-o, --output format", and what it means, with its default.
func Describe(f *pflag.Flag) (spelling, meaning string) {
	value, meaning := pflag.UnquoteUsage(f)
	spelling = "--" + f.Name
	if f.Shorthand != "" {
		spelling = "-" + f.Shorthand + ", " + spelling
	}
	switch {
	case value == "" || f.NoOptDefVal == "true":
	case f.NoOptDefVal != "":
		spelling += "[=" + value + "]"
	default:
		spelling += " " + value
	}
	initial := f.DefValue
	if strings.HasPrefix(initial, "[") && strings.HasSuffix(initial, "]") { // a list
		initial = initial[1 : len(initial)-1]
	}
	if !slices.Contains([]string{"", "0", "0s", "false"}, initial) {
		meaning += " (default: " + initial + ")"
	}
	return spelling, meaning
}

// table lays terms and their descriptions out in two columns.
func table(rows [][2]string, width int) string {
	column := 0
	for _, row := range rows {
		if n := len(row[0]); n <= min(maxTerm, width/3) {
			column = max(column, n)
		}
	}
	indent := strings.Repeat(" ", 2+max(column, 6)+2)
	var b strings.Builder
	for _, row := range rows {
		term, text := "  "+row[0]+"  ", wrap(row[1], indent, width)
		if len(term) > len(indent) {
			fmt.Fprintf(&b, "  %s\n%s\n", row[0], text)
		} else {
			fmt.Fprintf(&b, "%s%s\n", term, text[len(term):])
		}
	}
	return b.String()
}

// Paragraphs wraps text anew. Empty lines, and lines that begin with a space, stay as they are.
func Paragraphs(text string, width int) string {
	var lines, paragraph []string
	for _, line := range strings.Split(text+"\n", "\n") {
		if line != "" && !strings.HasPrefix(line, " ") {
			paragraph = append(paragraph, line)
			continue
		}
		if len(paragraph) > 0 {
			lines, paragraph = append(lines, wrap(strings.Join(paragraph, " "), "", width)), nil
		}
		lines = append(lines, line)
	}
	return strings.TrimRight(strings.Join(lines, "\n"), "\n")
}

func wrap(text, indent string, width int) string {
	room := width - len(indent)
	for _, word := range strings.Fields(text) {
		if len(word) > room { // a list without spaces
			text = strings.Replace(text, word, strings.ReplaceAll(word, ",", ", "), 1)
		}
	}
	return indent + strings.ReplaceAll(wordwrap.WrapString(text, uint(room)), "\n", "\n"+indent)
}
