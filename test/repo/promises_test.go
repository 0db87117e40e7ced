package repo

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each promise names its tests as DIRECTORY.TestName, and CI runs them.
func TestPromisesAreGuarded(t *testing.T) {
	guard, item := regexp.MustCompile(`([\w/]+)\.(Test\w+)`), regexp.MustCompile(`^(-|\d+\.) `)
	for page, heading := range map[string]string{"README.md": "## What it does", "docs/design/volumes.md": "## Promises"} {
		section, promises := "", 0
		for i, line := range strings.Split(textOf(t, page), "\n") {
			if strings.HasPrefix(line, "#") {
				section = line
			}
			guards := guard.FindAllStringSubmatch(line, -1)
			if section == heading && item.MatchString(line) {
				if promises++; guards == nil {
					t.Errorf("%s:%d: this promise names no test", page, i+1)
				}
			}
			for _, m := range guards {
				if err := runsInCI(t, m[1], m[2]); err != nil {
					t.Errorf("%s:%d: %s: %v", page, i+1, m[0], err)
				}
			}
		}
		if promises == 0 {
			t.Errorf("%s lists no promises under %q", page, heading)
		}
	}
}

func TestWhatCIDoesNotRunGuardsNothing(t *testing.T) {
	for name, want := range map[string]error{
		"test/faults.TestMonth":                     errNoTest,
		"test/packages.TestFromNothing":             errSoakLab,
		"test/compose.TestMonth":                    errSoakTest,
		"test/delivery.TestCheckpointOutlivesPeers": errSoakTest,
	} {
		dir, test, _ := strings.Cut(name, ".")
		if err := runsInCI(t, dir, test); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
}

var (
	errNoTest   = errors.New("there is no such test")
	errSoakLab  = errors.New("its package is not among the Makefile's SHORT_LABS")
	errSoakTest = errors.New("it is skipped with -short")
)

// runsInCI is nil if .ci/run runs a test. That has all packages outside test/, the simulation, the console and the short labs.
func runsInCI(t *testing.T, dir, name string) error {
	labs := strings.Fields(regexp.MustCompile(`(?m)^SHORT_LABS :=.*`).FindString(textOf(t, "Makefile")))
	if lab, ok := strings.CutPrefix(dir, "test/"); ok && lab != "console" && lab != "sim" && !slices.Contains(labs, lab) {
		return errSoakLab
	}
	files, err := filepath.Glob(dir + "/*_test.go")
	if err != nil {
		return err
	}
	// gofmt indents the function's own statements by one tab. A subtest may be left to the soak.
	function := regexp.MustCompile(`(?m)^func ` + name + `\(.*\n(?:\t.*\n|\n)*`)
	skips := regexp.MustCompile(`(?m)^\t(labtest\.Soak\(|t\.Skip|if testing\.Short\(\).*\n\t\tt\.Skip)`)
	for _, file := range files {
		if source := function.FindString(textOf(t, file)); skips.MatchString(source) {
			return errSoakTest
		} else if source != "" {
			return nil
		}
	}
	return errNoTest
}

func textOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
