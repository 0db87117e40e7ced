package compose

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strings"
	"text/tabwriter"
	"text/template"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// printLines prints one value of each row, without empty and repeated ones.
func printLines[T any](out io.Writer, rows []T, value func(T) string) error {
	seen := map[string]bool{"": true}
	for _, row := range rows {
		if text := value(row); !seen[text] {
			seen[text] = true
			if _, err := fmt.Fprintln(out, printable.Text(text)); err != nil {
				return err
			}
		}
	}
	return nil
}

// printRows prints structs by Docker's --format: "json" is an object a line, "table" has the given columns, and anything
// else is a template for a row, with a heading if it begins with "table ".
func printRows[T any](out io.Writer, format string, rows []T, columns string) error {
	switch format {
	case "json":
		format = "{{json .}}"
	case "table", "pretty":
		format = "table " + columns
	}
	format, isTable := strings.CutPrefix(format, "table ")
	layout, err := template.New("--format").Funcs(template.FuncMap{
		"json": toJSON, "lower": strings.ToLower, "upper": strings.ToUpper, "split": strings.Split, "join": strings.Join,
	}).Parse(strings.NewReplacer(`\t`, "\t", `\n`, "\n").Replace(format) + "\n")
	if err != nil {
		return err
	}
	var text strings.Builder
	if isTable {
		err = layout.Execute(&text, headings[T]())
	}
	for i := 0; i < len(rows) && err == nil; i++ {
		err = layout.Execute(&text, rows[i])
	}
	if err != nil {
		return err
	}
	if !isTable {
		_, err = io.WriteString(out, printable.Text(text.String()))
		return err
	}
	table := tabwriter.NewWriter(out, 10, 1, 3, ' ', 0)
	if _, err := io.WriteString(table, printable.Text(text.String())); err != nil {
		return err
	}
	return table.Flush()
}

// headings has the title of each field of a row: CONFIG FILES for ConfigFiles.
func headings[T any]() map[string]string {
	word := regexp.MustCompile(`([a-z])([A-Z])`)
	titles := map[string]string{}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		titles[field.Name] = strings.ToUpper(word.ReplaceAllString(field.Name, "$1 $2"))
	}
	titles["RunningFor"], titles["ContainerName"] = "CREATED", "CONTAINER"
	titles["CPUPerc"], titles["MemUsage"], titles["MemPerc"] = "CPU %", "MEM USAGE / LIMIT", "MEM %"
	titles["NetIO"], titles["BlockIO"] = "NET I/O", "BLOCK I/O"
	return titles
}

func toJSON(value any) (string, error) {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return strings.TrimSuffix(text.String(), "\n"), err
}

// printList is [printRows] for the verbs whose JSON is one array.
func printList[T any](out io.Writer, format string, rows []T, columns string) error {
	if format == "json" {
		return printRows(out, format, [][]T{append([]T{}, rows...)}, "")
	}
	return printRows(out, format, rows, columns)
}
