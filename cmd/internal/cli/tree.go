package cli

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/internal/suggest"
)

// All yields c and every command below it, parents first.
func All(c *cobra.Command) iter.Seq[*cobra.Command] {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		all = slices.AppendSeq(all, All(sub))
	}
	return slices.Values(all)
}

// Finish gives a whole tree of commands its help, and its errors for unknown words, unknown flags and stray arguments.
// An empty argument is refused. So are an empty value of a flag, and two values of a flag that takes one, unless the
// flag is [Lenient], persistent, or added later. Call it once, when all commands have been added.
func Finish(root *cobra.Command) {
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetHelpFunc(func(c *cobra.Command, _ []string) { c.OutOrStdout().Write([]byte(Help(c, helpWidth(c)))) })
	root.SetFlagErrorFunc(flagError)
	for c := range All(root) {
		if c.Name() == "list" && !c.HasAlias("ls") {
			c.Aliases = append(c.Aliases, "ls")
		}
		if c.Annotations[listKey] != "" {
			c.Example = "  " + c.CommandPath()
		}
		if !c.Runnable() { // cobra would print help and succeed, whatever the arguments
			Local(c).RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
		}
		if !c.DisableFlagParsing {
			c.Args = checkedArgs(c.Args)
			c.Flags().VisitAll(makeStrict)
		}
	}
}

// TakesArguments reports whether the Use of c names any.
func TakesArguments(c *cobra.Command) bool { return strings.Contains(c.Use, " ") }

// checkedArgs words the errors of a command's own check, and refuses all arguments if there is none.
func checkedArgs(own cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		var err error
		if own != nil {
			err = own(c, args)
		}
		if err == nil {
			err = noEmptyArgument(args)
		}
		switch {
		case len(args) > 0 && (own == nil || err != nil && !TakesArguments(c)):
			if c.HasSubCommands() {
				return UnknownVerb(c, args[0])
			}
			return fmt.Errorf("`%s` takes no arguments, but got %q: see `%[1]s --help`", c.CommandPath(), args[0])
		case err != nil:
			return fmt.Errorf("%w; usage: %s", err, usage(c))
		case len(args) > 0 && c.HasParent() && len(c.ValidArgs) > 0 && !slices.Contains(c.ValidArgs, args[0]):
			return fmt.Errorf("`%s` does not know %q; %s", c.CommandPath(), args[0], advice(args[0], c.ValidArgs))
		}
		return nil
	}
}

// Verbs are the names of the commands below c that help lists.
func Verbs(c *cobra.Command) (names []string) {
	for _, sub := range c.Commands() {
		if !sub.Hidden {
			names = append(names, sub.Name())
		}
	}
	return names
}

// UnknownVerb is the error for a word that is no command below c. It suggests the nearest of those and of others.
func UnknownVerb(c *cobra.Command, word string, others ...string) error {
	known := append(Verbs(c), others...)
	hint := advice(word, known)
	if !c.HasParent() && suggest.Nearest(word, known) == "" {
		hint = "`" + c.Name() + " --help` lists them"
	}
	for _, sub := range c.Commands() {
		if slices.Contains(sub.SuggestFor, word) {
			hint = fmt.Sprintf("did you mean %q? (%s)", sub.Name(), sub.Short)
		}
	}
	if !c.HasParent() {
		return fmt.Errorf("there is no verb %q; %s", word, hint)
	}
	return fmt.Errorf("`%s` has no verb %q; %s", c.CommandPath(), word, hint)
}

func advice(word string, known []string) string {
	if near := suggest.Nearest(word, known); near != "" {
		return fmt.Sprintf("did you mean %q?", near)
	}
	return "choose from " + strings.Join(known, ", ")
}

func flagError(c *cobra.Command, err error) error {
	if value := (valueError{}); errors.As(err, &value) {
		return value
	}
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return err
	}
	if args := c.Flags().Args(); len(args) > 0 && c.HasSubCommands() && !TakesArguments(c) {
		return UnknownVerb(c, args[0]) // the flag is one of the verb that was meant
	}
	typed, dashes := unknown.GetSpecifiedName(), "--"
	if letters := unknown.GetSpecifiedShortnames(); letters != "" {
		typed, _, _ = strings.Cut(letters, "=")
		dashes = "-"
	}
	var own, cluster []string
	c.Flags().VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Hidden:
		case GroupOf(f) == ClusterGroup:
			cluster = append(cluster, f.Name)
		default:
			own = append(own, f.Name)
		}
	})
	if near := suggest.Nearest(typed, append(own, cluster...)); near != "" {
		return fmt.Errorf("`%s` has no flag %s%s; did you mean --%s?", c.CommandPath(), dashes, typed, near)
	}
	return fmt.Errorf("`%s` has no flag %s%s; `%[1]s --help` lists its flags", c.CommandPath(), dashes, typed)
}
