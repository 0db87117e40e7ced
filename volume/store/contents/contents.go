// Package contents is a pool's table of contents: a file in its directory that says whose each volume is. With it, a disk
// is enough to find its owner's files, without the data directory, the cluster or a key.
//
// The daemon writes it only when it has changed, so it has nothing that changes with each snapshot. It never decides
// what a running peer does with a volume: the ledger does.
package contents

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// File is the name of the table in a pool's directory.
const File = "contents.json"

// Pool is the table of one pool.
type Pool struct {
	Name string `json:"name"`
	// Site is the cluster's ID, and Peer the name of the peer that wrote the table.
	Site    string    `json:"site"`
	Peer    string    `json:"peer"`
	Written time.Time `json:"written"`
	Volumes []Volume  `json:"volumes"` // sorted by name
}

// Role says what a pool's data of a volume is.
type Role string

// The roles.
const (
	Primary  Role = "primary"  // the files that pods have written, also those of a local volume
	Copy     Role = "copy"     // the newest snapshot that the primary has sent
	Snapshot Role = "snapshot" // a restore point
	Kept     Role = "kept"     // data that belongs to no volume any more
)

// Volume describes the data that a pool has under one name.
type Volume struct {
	Name  string `json:"name"` // in the store
	Role  Role   `json:"role"`
	Local bool   `json:"local,omitempty"` // it is not replicated
	Files bool   `json:"files,omitempty"` // it has the files that pods get, and not only snapshots
	// Withdrawn: a release was moving the files into their folder, which may have a part of them.
	Withdrawn bool `json:"withdrawn,omitempty"`
	// Since is when the data got its role. The time of a copy's data is that of its newest snapshot.
	Since time.Time `json:"since"`
	// Reason is why it is kept, as in lifecycle.Kept.
	Reason string `json:"reason,omitempty"`

	// Site is the cluster that has described it. That is not the pool's for data of a cluster that was lost.
	Site string `json:"site,omitempty"`
	// Namespace and Claim are those of the volume, also for its snapshots and its kept data. Both are "" if unknown.
	Namespace string `json:"namespace,omitempty"`
	Claim     string `json:"claim,omitempty"`
	// Project and Source are what Compose calls it: "photos" with "./library", "db" or "app:/cache".
	Project string `json:"project,omitempty"`
	Source  string `json:"source,omitempty"`
	// Path is where its live folder is on the peer FolderPeer; "": it is none. File: that is a single file.
	Path       string `json:"path,omitempty"`
	FolderPeer string `json:"folderPeer,omitempty"`
	File       bool   `json:"file,omitempty"`
	// Released: the folder is an ordinary one, whose files may be newer than the volume's.
	Released bool `json:"released,omitempty"`
}

// ErrForeign is that a file of the table's name is damaged, or somebody else's.
var ErrForeign = errors.New("it is not a pool's table of contents")

// Read returns the table in a pool's directory. The error is fs.ErrNotExist for a pool of an earlier version.
func Read(dir string) (p Pool, err error) {
	path := filepath.Join(dir, File)
	data, err := readFile(path)
	if err != nil {
		return p, err
	}
	if err := json.Unmarshal(data, &p); err != nil || p.Name == "" {
		return Pool{}, fmt.Errorf("read %s: %w", path, ErrForeign)
	}
	return p, nil
}

// largest is the size of a table of about 100,000 volumes.
const largest = 64 << 20

// readFile follows no link and waits for no pipe: other users may write to the top of a disk.
func readFile(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, cmp.Or(err, fmt.Errorf("%s is not a regular file", path))
	}
	return io.ReadAll(io.LimitReader(f, largest))
}

// Find returns the volume of a name in the store; the zero value if the table has none.
func (p Pool) Find(name string) Volume {
	if i := slices.IndexFunc(p.Volumes, func(v Volume) bool { return v.Name == name }); i >= 0 {
		return p.Volumes[i]
	}
	return Volume{}
}
