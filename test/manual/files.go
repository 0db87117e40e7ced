package manual

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Files are the project's own files in a checkout, without what is built or vendored.
func Files(checkout fs.FS) (all []string, err error) {
	err = fs.WalkDir(checkout, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "third_party", "admin/console/node_modules"}, name):
			return fs.SkipDir
		case d.Type().IsRegular():
			all = append(all, name)
		}
		return nil
	})
	return all, err
}

// ForUsers tells whether a file of the checkout is a page whose commands have to be run by a test. The reference of
// the commands is not: it is their help text, which shows usage with placeholders.
func ForUsers(name string) bool {
	if name == "docs/lab.md" || strings.HasSuffix(name, "commands.md") {
		return false
	}
	return name == "README.md" ||
		path.Ext(name) == ".md" && strings.HasPrefix(name, "docs/") && !strings.HasPrefix(name, "docs/design/")
}
