package render

import (
	"fmt"
	"slices"
	"strings"
)

// maxMessages is how many errors or warnings are told, since they end up in an object's status.
const maxMessages = 10

func (u *unit) warn(format string, args ...any) {
	u.warnings = append(u.warnings, fmt.Sprintf(format, args...))
}

// warningsOf has one warning for all files of other tools, so that they do not crowd out the rest.
func warningsOf(units []*unit) []string {
	var warnings, foreign []string
	for _, u := range units {
		if warnings = append(warnings, u.warnings...); u.foreign {
			foreign = append(foreign, u.file)
		}
	}
	slices.Sort(warnings)
	warnings = abridged(slices.Compact(warnings), "warnings")
	if len(foreign) > 0 {
		warnings = append(warnings, fmt.Sprintf("files that are not manifests are left out (list them in %s "+
			"if that is right): %s",
			ignoreFile, strings.Join(abridged(foreign, "files"), ", ")))
	}
	return warnings
}

func abridged(list []string, what string) []string {
	if len(list) <= maxMessages+1 {
		return list
	}
	return append(list[:maxMessages], fmt.Sprintf("and %d more %s", len(list)-maxMessages, what))
}

// shownError is an error in the words of Contents.Shown.
type shownError struct {
	cause error
	text  string
}

func (e *shownError) Error() string { return e.text }
func (e *shownError) Unwrap() error { return e.cause }
