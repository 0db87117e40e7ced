package conformance

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/compose/load"
)

// TestCorpus translates each Compose file below the directory $ROOKERY_COMPOSE_CORPUS. With -v it prints what is not
// loaded, and all findings. It fails only for a plan that is neither refused nor valid.
func TestCorpus(t *testing.T) {
	root := os.Getenv("ROOKERY_COMPOSE_CORPUS")
	if root == "" {
		t.Skip("ROOKERY_COMPOSE_CORPUS names no directory of Compose files")
	}
	counts := map[string]int{}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && slices.Contains(cli.DefaultFileNames, entry.Name()) {
			t.Run(strings.TrimPrefix(path, root+"/"), func(t *testing.T) { counts[tryFile(t, path)]++ })
		}
		return err
	})
	if err != nil || len(counts) == 0 {
		t.Fatalf("no Compose files below %s: %v", root, err)
	}
	t.Log(counts)
}

func tryFile(t *testing.T, path string) (result string) {
	project, err := loadPublished(t, path)
	if err != nil {
		t.Logf("not loaded: %v", err)
		return "not loaded"
	}
	plan := checkedPlan(t, project)
	for _, finding := range plan.Findings {
		t.Logf("%s: %s", []string{"note", "warning", "refusal"}[finding.Severity], finding)
	}
	if len(refusals(plan)) > 0 {
		return "refused"
	}
	return "taken"
}

var withoutDefault = regexp.MustCompile(`\$\{(\w+)(\}|:?\?)|\$(\w+)`)

// loadPublished loads a file whose env files its user is meant to write. If it cannot be loaded as it is, they are left
// out, and each variable without a default gets a value that suits its name.
func loadPublished(t *testing.T, path string) (*types.Project, error) {
	options := load.Options{Files: []string{path}, Profiles: []string{"*"}}
	project, warnings, err := load.Project(t.Context(), options)
	if err == nil && len(warnings) == 0 {
		return project, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	options.NoEnvFiles = true
	for _, match := range withoutDefault.FindAllStringSubmatch(string(text), -1) {
		name := match[1] + match[3]
		options.Environment = append(options.Environment, name+"="+valueFor(name))
	}
	project, _, err = load.Project(t.Context(), options)
	return project, err
}

func valueFor(variable string) string {
	for _, guess := range [][2]string{
		{`PORT`, fmt.Sprint(10000 + crc32.ChecksumIEEE([]byte(variable))%10000)}, {`(^|_)P?[UG]ID`, "1000"},
		{`DIR|PATH|LOCATION|FOLDER|ROOT|VOLUME|HOME|PWD|DATA|MOUNT`, "/srv/" + variable},
		{`(^|_)IP($|_)|BINDING`, "127.0.0.1"}, {`DOMAIN|HOST`, "app.example.com"}, {`RESTART`, "always"},
	} {
		if regexp.MustCompile("(?i)" + guess[0]).MatchString(variable) {
			return guess[1]
		}
	}
	return "value"
}
