package compose

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// choice is a flag with one of a few values.
type choice struct {
	value   *string
	allowed []string
}

// choiceFlag adds such a flag. The first value is its default.
func choiceFlag(f *pflag.FlagSet, value *string, name, usage string, allowed ...string) {
	*value = allowed[0]
	f.Var(choice{value, allowed}, name, usage+": "+strings.Join(allowed, ", "))
}

func (c choice) String() string { return *c.value }
func (c choice) Type() string   { return "string" }

func (c choice) Set(value string) error {
	if !slices.Contains(c.allowed, value) {
		return fmt.Errorf("choose from %s", strings.Join(c.allowed, ", "))
	}
	*c.value = value
	return nil
}

// seconds is a flag that is nil unless it is given.
type seconds struct{ value **int64 }

// timeoutFlag adds -t, the time that containers have to stop.
func timeoutFlag(f *pflag.FlagSet, value **int64) {
	f.VarP(seconds{value}, "timeout", "t",
		"kill containers that have not stopped after this time (default: their stop_grace_period)")
}

func (s seconds) Type() string { return "seconds" }

func (s seconds) String() string {
	if *s.value == nil {
		return ""
	}
	return fmt.Sprint(**s.value)
}

func (s seconds) Set(text string) error {
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return errors.New("say a whole number of seconds")
	}
	*s.value = new(int64(n))
	return nil
}

func hide(f *pflag.FlagSet, names ...string) {
	for _, name := range names {
		f.Lookup(name).Hidden = true
	}
}

// missing is a flag of Docker Compose that Rookery lacks. It is the error that says so.
type missing struct{ flag, instead string }

func (m missing) Error() string {
	return fmt.Sprintf("--%s is a flag of Docker Compose that Rookery lacks: %s", m.flag, m.instead)
}

func (m missing) String() string { return "" }
func (m missing) Type() string   { return "missing" }

func (m missing) Set(value string) error {
	if value == "false" {
		return nil
	}
	return m
}

// missingFlags adds such flags, each written as "name" or "name,n".
func missingFlags(f *pflag.FlagSet, instead string, names ...string) {
	for _, name := range names {
		long, short, _ := strings.Cut(name, ",")
		flag := f.VarPF(missing{long, instead}, long, short, "")
		flag.Hidden, flag.NoOptDefVal = true, "true"
	}
}

// missingVerbs are those of Docker Compose that Rookery lacks, with what to do instead.
func missingVerbs() map[string]string {
	return map[string]string{
		"bridge":  "`rookery compose convert` prints the project as Kubernetes objects",
		"publish": "`rookery compose push` pushes the images that were built",
	}
}

func addMissingVerbs(compose *cobra.Command) {
	for verb, instead := range missingVerbs() {
		compose.AddCommand(&cobra.Command{
			Use: verb, Hidden: true, DisableFlagParsing: true, Args: cobra.ArbitraryArgs,
			RunE: func(*cobra.Command, []string) error {
				return fmt.Errorf("`%s` is a verb of Docker Compose that Rookery lacks: %s", verb, instead)
			},
		})
	}
}

// incompatible is an error if the flag is on together with one of the others.
func incompatible(f *pflag.FlagSet, flag string, others ...string) error {
	on := func(name string) bool { return f.Changed(name) && f.Lookup(name).Value.String() != "false" }
	if i := slices.IndexFunc(others, on); i >= 0 && on(flag) {
		return fmt.Errorf("--%s and --%s are incompatible: leave one out", flag, others[i])
	}
	return nil
}

// misplacedFlag words the error for a flag of compose itself that stands behind a verb. Others go to next.
func misplacedFlag(compose *cobra.Command, next func(*cobra.Command, error) error) func(*cobra.Command, error) error {
	return func(verb *cobra.Command, err error) error {
		unknown, ok := errors.AsType[*pflag.NotExistError](err)
		if !ok || verb == compose {
			return next(verb, err)
		}
		name := unknown.GetSpecifiedName()
		flag, typed := compose.Flags().Lookup(name), "--"+name
		if unknown.GetSpecifiedShortnames() == name && len(name) == 1 {
			flag, typed = compose.Flags().ShorthandLookup(name), "-"+name
		}
		if flag == nil || flag.Hidden {
			return next(verb, err)
		}
		return fmt.Errorf("%s goes before the verb: `rookery compose %[1]s … %s`", typed, verb.Name())
	}
}
