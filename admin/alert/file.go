package alert

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/google/renameio/v2"

	"github.com/rundigitalplatform/rookery/admin/alert/plan"
)

// ledgerFile is this peer's copy of the ledger on the disk.
type ledgerFile struct {
	path   string
	writer string // new with each new file, so that a peer that has lost its disk repeats no event ID

	mu      sync.Mutex // held while writing, so that an older ledger never replaces a newer one
	written []byte
}

type stored struct {
	Writer string `json:"writer"`
	plan.Ledger
}

// openLedger returns a file that can be used also with an error, and then an empty ledger.
func openLedger(path string) (*ledgerFile, plan.Ledger, error) {
	f := &ledgerFile{path: path, writer: strings.ToLower(rand.Text()[:10])}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, plan.Ledger{}, nil
	}
	var s stored
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	if err == nil && s.Writer == "" {
		err = errors.New("it names no writer")
	}
	if err != nil {
		return f, plan.Ledger{}, fmt.Errorf("read %s: %w", path, err)
	}
	f.writer, f.written = s.Writer, data
	return f, s.Ledger, nil
}

// save writes the current ledger, unless the file has that already or nothing was ever in it.
func (f *ledgerFile) save(current func() plan.Ledger) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	ledger := current()
	data, err := json.Marshal(stored{Writer: f.writer, Ledger: ledger})
	if err != nil || len(ledger.Seen) == 0 || bytes.Equal(data, f.written) {
		return err
	}
	if err := renameio.WriteFile(f.path, data, 0o600, renameio.WithTempDir(filepath.Dir(f.path))); err != nil {
		return err
	}
	f.written = data
	return nil
}
