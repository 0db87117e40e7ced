// Package rehearsal keeps a cluster that was restored for practice apart from the site that it is a copy of. It has
// the file that makes a peer a rehearsal, the search for the real site, and the routes that refuse outward effects and
// promote the copy. Package peer leaves out the parts that act for the site. See docs/design/rehearsal.md.
package rehearsal

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// fileName is in the data directory. A peer is a rehearsal for as long as the file exists, whatever it contains.
const fileName = "rehearsal.json"

// Ways says how a rehearsal ends.
const Ways = "`rookery backup promote` makes it the site; `rookery down` and `rookery reset` here end it"

// Record is the content of that file. It is zero if the file is damaged.
type Record struct {
	// Made is the time of the backup, and Began that of the restore.
	Made  time.Time `json:"made"`
	Began time.Time `json:"began"`
	Site  Site      `json:"site"`
	// Pools are the directories of the pools that the restore has created. They end with the rehearsal.
	Pools []string `json:"pools,omitempty"`
	// AllowEgress lets pods reach the LAN and the internet.
	AllowEgress bool `json:"allowEgress,omitempty"`
}

// Isolated reports whether pods must not reach other machines. It is false for a nil r.
func (r *Record) Isolated() bool { return r != nil && !r.AllowEgress }

// Read returns nil if the peer in a data directory is no rehearsal. With an error that is not known.
func Read(dataDir string) (*Record, error) {
	data, err := os.ReadFile(filepath.Join(dataDir, fileName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("find out whether this peer is a rehearsal: %w", err)
	}
	var r Record
	if json.Unmarshal(data, &r) != nil {
		return &Record{}, nil
	}
	return &r, nil
}

// Begin makes the data directory that of a rehearsal. Call it before the directory gets a cluster's state.
func (r Record) Begin(dataDir string) error {
	data, err := json.Marshal(r)
	if err == nil {
		err = durable.Replace(filepath.Join(dataDir, fileName), data)
	}
	if err != nil {
		return fmt.Errorf("record the rehearsal: %w", err)
	}
	return nil
}

// NotePool adds to the [Record.Pools] of a rehearsal. It does nothing in another data directory.
func NotePool(dataDir, dir string) error {
	r, err := Read(dataDir)
	if r == nil {
		return err
	}
	r.Pools = append(r.Pools, dir)
	return r.Begin(dataDir)
}

// End makes the peer in a data directory the site, from the next start of its daemon. It is idempotent.
func End(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, fileName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("end the rehearsal: %w", err)
	}
	return durable.SyncDir(dataDir)
}

// Refusal is the error for something that a rehearsal does not do, such as "sends no alerts". It is nil for a nil r.
func (r *Record) Refusal(what string) error {
	if r == nil {
		return nil
	}
	return fmt.Errorf("this is a rehearsal of a restore, which %s: use the real site, "+
		"or make this copy the site with `rookery backup promote`", what)
}
