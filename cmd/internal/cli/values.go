package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const lenientKey = "rookery.io/lenient" // of a flag

// Lenient exempts a flag from the rules of [Finish] for values: it may be empty, and of several values the last wins.
// That is for settings, where "" turns something off and a service's command line has to keep working.
func Lenient(f *pflag.Flag) {
	if f.Annotations == nil {
		f.Annotations = map[string][]string{}
	}
	f.Annotations[lenientKey] = []string{"true"}
}

// valueError is a sentence that names its flag, so pflag's words around it are left out.
type valueError struct{ error }

// makeStrict has f refuse an empty value, as an unset shell variable gives: a command would take it for the default,
// which may be all namespaces or an administrator. Unless f collects values, it also refuses a second, different one.
func makeStrict(f *pflag.Flag) {
	switch f.Value.(type) {
	case *strictValue, strictList: // two commands share it
		return
	}
	if f.Annotations[lenientKey] != nil {
		return
	}
	strict := &strictValue{Value: f.Value, flag: f}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		strict.collects, f.Value = true, strictList{strict, list}
	} else {
		strict.collects, f.Value = f.Value.Type() == "stringToString", strict
	}
}

type strictValue struct {
	pflag.Value
	flag     *pflag.Flag
	collects bool
	given    string
}

type strictList struct {
	*strictValue
	pflag.SliceValue
}

// Set implements pflag.Value.
func (s *strictValue) Set(text string) error {
	if strings.TrimSpace(text) == "" {
		return valueError{fmt.Errorf("--%s is empty: give it a value, or leave the flag out", s.flag.Name)}
	}
	isSwitch := s.flag.NoOptDefVal == "true" // --yes=false may take back the --yes of an alias
	if s.flag.Changed && !s.collects && !isSwitch && text != s.given {
		return valueError{fmt.Errorf("--%s takes one value, but got %q and %q", s.flag.Name, s.given, text)}
	}
	s.given = text
	err := s.Value.Set(text)
	_, notBool := strconv.ParseBool(text)
	if _, hasWords := s.Value.(dryRun); err != nil && notBool != nil && isSwitch && !hasWords {
		return valueError{fmt.Errorf("--%s takes no value but true or false, and got %q", s.flag.Name, text)}
	}
	return err
}

// noEmptyArgument refuses what an unset shell variable in quotes gives.
func noEmptyArgument(args []string) error {
	if i := slices.Index(args, ""); i >= 0 {
		return fmt.Errorf("argument %d is empty", i+1)
	}
	return nil
}

// DryRunFlag gives c the flag --dry-run, which sets *p. Beside true and false it takes kubectl's client, server and none.
func DryRunFlag(c *cobra.Command, p *bool, usage string) {
	c.Flags().BoolVar(p, "dry-run", false, usage)
	f := c.Flags().Lookup("dry-run")
	f.Value = dryRun{f.Value}
}

type dryRun struct{ pflag.Value }

// Set implements pflag.Value.
func (d dryRun) Set(text string) error {
	switch text {
	case "client", "server":
		text = "true"
	case "none":
		text = "false"
	}
	if d.Value.Set(text) != nil {
		return errors.New("choose true, false, or kubectl's client, server or none")
	}
	return nil
}
