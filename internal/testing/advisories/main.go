// Advisories compares the findings of govulncheck with the accepted ones, which are the table rows of a Markdown page.
// It fails on a finding that is not listed, and on a listed one that is no longer found. `make check` runs it:
//
//	govulncheck -format json -scan package ./... | advisories PAGE
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: advisories PAGE <govulncheck.json")
		os.Exit(2)
	}
	page, err := os.ReadFile(os.Args[1])
	if err == nil {
		err = check(string(page), os.Stdin)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "check %s:\n%v\n", os.Args[1], err)
		os.Exit(1)
	}
}

// check returns an error for each difference between the page and the scan. A row without a reason does not count.
func check(page string, scan io.Reader) error {
	found, err := findings(scan)
	if err != nil {
		return err
	}
	var errs []error
	listed := map[string]bool{}
	for _, row := range regexp.MustCompile(`(?m)^\| (GO-\d+-\d+) \| [^|\s]`).FindAllStringSubmatch(page, -1) {
		id := row[1]
		listed[id] = true
		if _, ok := found[id]; !ok {
			errs = append(errs, fmt.Errorf("%s is no longer found: remove its row", id))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		if !listed[id] {
			errs = append(errs, fmt.Errorf("https://pkg.go.dev/vuln/%s affects %s: update it, or add a row with a reason",
				id, found[id]))
		}
	}
	return errors.Join(errs...)
}

// findings maps the ID of each advisory to a description of an imported package that it affects. It leaves out the
// advisories that affect only other packages of a required module.
func findings(scan io.Reader) (map[string]string, error) {
	found := map[string]string{}
	for messages := json.NewDecoder(scan); ; {
		var message struct {
			Finding struct {
				OSV          string
				FixedVersion string `json:"fixed_version"`
				Trace        []struct{ Package, Version string }
			}
		}
		if err := messages.Decode(&message); errors.Is(err, io.EOF) {
			return found, nil
		} else if err != nil {
			return nil, fmt.Errorf("read the output of govulncheck: %w", err)
		}
		if f := message.Finding; len(f.Trace) > 0 && f.Trace[0].Package != "" {
			found[f.OSV] = fmt.Sprintf("%s %s (fixed in %s)",
				f.Trace[0].Package, f.Trace[0].Version, cmp.Or(f.FixedVersion, "no version"))
		}
	}
}
