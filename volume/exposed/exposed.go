// Package exposed knows the directories of a machine that containers can write, or once could, and resolves paths so
// that no symlink leads out of one. `rookery compose` and the node agent use it before they read or mount a path. See
// docs/design/folders.md.
package exposed

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/durable"
)

// Dir is a directory whose symlinks may be a container's.
type Dir struct {
	Path string // absolute, without symlinks
	// Since is when a container first got it; zero: that is not known. An older link is the user's.
	Since time.Time
	// Targets are paths outside, without symlinks, to or below which its links may lead all the same.
	Targets []string
}

// Dirs are those of one machine. Without any, paths resolve as usual.
type Dirs []Dir

// ledger, in a peer's data directory, has a file for each Dir. That outlasts the pod, as its links do.
const ledger = "exposed"

// Note durably records that a container gets a directory or a file for writing. It is idempotent, and does nothing
// without a data directory.
func Note(dataDir, path string) error {
	file := filepath.Join(dataDir, ledger, fmt.Sprintf("%.16x.path", sha256.Sum256([]byte(path))))
	if _, err := os.Stat(file); err == nil || dataDir == "" || isSystem(path) {
		return nil
	}
	err := cmp.Or(os.MkdirAll(filepath.Dir(file), 0o700), durable.SyncDir(dataDir), durable.Replace(file, []byte(path)))
	if err != nil {
		return fmt.Errorf("record that containers write to %s: %w", path, err)
	}
	return nil
}

// isSystem tells the directories whose links the system makes anew, such as /dev/serial/by-id and /etc/localtime.
// Whoever writes there needs no link to become root.
func isSystem(path string) bool {
	return slices.Contains([]string{"/", "/etc", "/run", "/var"}, path) || slices.ContainsFunc(
		[]string{"/dev", "/proc", "/sys", "/usr", "/etc/ssl/certs"}, func(dir string) bool { return folder.Contains(dir, path) })
}

// Read returns the noted directories and the live folders of a peer; none without a data directory. It needs no daemon.
func Read(dataDir string) (all Dirs, _ error) {
	if dataDir == "" {
		return nil, nil
	}
	noted := eachFile(filepath.Join(dataDir, ledger), ".path", func(text []byte, written time.Time) {
		all = append(all, Dir{Path: string(text), Since: written})
	})
	live := eachFile(folder.Machine(dataDir).RecordsDir(), ".json", func(text []byte, _ time.Time) {
		if e := (folder.Entry{}); json.Unmarshal(text, &e) == nil && !e.File { // `status` reports a damaged record
			all = append(all, Dir{Path: e.Path})
		}
	})
	if err := cmp.Or(noted, live); err != nil {
		return nil, fmt.Errorf("read which directories containers write to: %w", err)
	}
	return all, nil
}

func eachFile(dir, extension string, do func(text []byte, written time.Time)) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) != extension {
			continue
		}
		info, unseen := entry.Info()
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err = cmp.Or(unseen, err); err == nil {
			do(text, info.ModTime())
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
