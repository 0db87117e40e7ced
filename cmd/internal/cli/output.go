package cli

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/admin/report"
)

// Output is the value of -o, --output: table, json or yaml.
type Output struct {
	format  string
	compact bool // JSON on one line, as --json has always printed it
	chosen  bool // by a flag
}

const formatTable, formatJSON, formatYAML = "table", "json", "yaml"

// OutputFlag gives c the flag -o, --output. The default is the table; an unknown format is an error of the flag.
func OutputFlag(c *cobra.Command) *Output {
	o := &Output{format: formatTable}
	c.Flags().VarP(o, "output", "o", "print as table, json or yaml")
	formats := cobra.FixedCompletions([]string{formatTable, formatJSON, formatYAML}, cobra.ShellCompDirectiveNoFileComp)
	cobra.CheckErr(c.RegisterFlagCompletionFunc("output", formats)) // fails only if the flag above is missing
	return o
}

// WithJSONFlag also gives c the flag --json, which prints JSON on one line, for commands that have always had it.
// It returns o.
func (o *Output) WithJSONFlag(c *cobra.Command) *Output {
	c.Flags().BoolFunc("json", "as -o json, on one line", func(text string) error {
		on, err := strconv.ParseBool(text)
		if on {
			err = o.choose(formatJSON)
			o.compact = true
		}
		return err
	})
	return o
}

// Structured reports whether JSON or YAML was asked for. Standard output must then hold nothing but [Output.Print]'s.
func (o *Output) Structured() bool { return o.format == formatJSON || o.format == formatYAML }

// Print writes value to w as indented JSON or as YAML, both by its json tags, or else calls table.
// A nil slice is written as an empty list, and control characters are escaped.
func (o *Output) Print(w io.Writer, value any, table func() error) error {
	if !o.Structured() {
		return table()
	}
	if v := reflect.ValueOf(value); v.Kind() == reflect.Slice && v.IsNil() {
		value = []any{}
	}
	indent := "  "
	if o.compact {
		indent = ""
	}
	text, err := report.JSON(value, indent)
	if err == nil && o.format == formatYAML {
		text, err = yaml.JSONToYAML(text)
	}
	if err != nil {
		return fmt.Errorf("print as %s: %w", o.format, err)
	}
	_, err = w.Write(text)
	return err
}

// Set implements pflag.Value.
func (o *Output) Set(format string) error {
	if format == "wide" { // as for kubectl; the tables have all their columns anyway
		format = formatTable
	}
	if format != formatTable && format != formatJSON && format != formatYAML {
		return errors.New("choose table, json or yaml")
	}
	o.compact = false
	return o.choose(format)
}

func (o *Output) choose(format string) error {
	if o.chosen && format != o.format {
		return valueError{fmt.Errorf("the output can be %s or %s, not both", o.format, format)}
	}
	o.format, o.chosen = format, true
	return nil
}

// String implements pflag.Value.
func (o *Output) String() string { return o.format }

// Type implements pflag.Value.
func (o *Output) Type() string { return "format" }
