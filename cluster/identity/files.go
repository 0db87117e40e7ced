package identity

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// tempPrefix names folders that a creation is written to before the rename.
const tempPrefix = ".pki-"

// sweep removes what a creation that was cut off left behind.
func sweep(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), tempPrefix) {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return fmt.Errorf("remove leftover: %w", err)
			}
		}
	}
	return nil
}

// WriteFileAtomic replaces path by data with mode 0600: after a power loss it is the
// old or the new content, never a mixture.
func WriteFileAtomic(path string, data []byte) error {
	tmp := path + ".tmp" // a fixed name, so that crashes do not pile up copies of keys
	if err := durable.WriteFile(tmp, data); err != nil {
		return fmt.Errorf("replace %s: %w", path, err)
	}
	return durable.Rename(tmp, path)
}
