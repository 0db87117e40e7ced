package folders

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume/folders/filesync"
)

// phase is how far a folder is attached. Each is on the disk before its steps begin, and these can be repeated.
type phase string

const (
	ordinary   phase = ""
	covering   phase = "covering"
	covered    phase = "covered" // of a single file: it is kept equal to its claim's
	uncovering phase = "uncovering"
)

// record is what a machine keeps of one folder. Only a record lets the daemon touch a path.
type record struct {
	folder.Entry
	UID        types.UID `json:"uid"`                  // of the claim
	VolumeName string    `json:"volumeName,omitempty"` // in the store
	Phase      phase     `json:"phase,omitempty"`

	// Files and Volume are the fingerprints that the directory's own files and the volume had when the one was last made
	// from the other. "": that side has changed. Files is [scratch] while they are being overwritten.
	Files  string `json:"files,omitempty"`
	Volume string `json:"volume,omitempty"`
	// Equal is when they were, in Unix seconds.
	Equal int64 `json:"equal,omitempty"`
	// Fresh: the volume has only what it was filled with from here. Importing: it has a part of later changes.
	Fresh     bool `json:"fresh,omitempty"`
	Importing bool `json:"importing,omitempty"`

	// Weight is that of the hidden files.
	Weight weight `json:"weight,omitzero"`
	// watching has the programs that no longer learn of changes in the directory.
	watching

	// Base is that of a single file. Epoch is that of the volume when the folder last got its data.
	Base  filesync.Base `json:"base,omitzero"`
	Epoch int           `json:"epoch,omitempty"`
	// Retired: the claim has another folder. The record stays only to tell of what is kept.
	Retired bool `json:"retired,omitempty"`

	// TakenBy is the namespace to which root has given the path since the folder was released. The files are that one's
	// then, so the claim's request attaches nothing until root registers the folder again.
	TakenBy string `json:"takenBy,omitempty"`

	// Move is set from when a release begins to move the files, until the claim is deleted or has a volume again.
	Move stage `json:"move,omitempty"`
	// UserSnapshots are the claim's VolumeSnapshots that only the user may delete, for a release without the cluster.
	UserSnapshots []string `json:"userSnapshots,omitempty"`

	Kept     []string `json:"kept,omitempty"`     // names beside the folder
	Snapshot string   `json:"snapshot,omitempty"` // as in folder.Status

	file   string
	stored string // its content
}

// scratch is the fingerprint of files that have nothing of the user's.
const scratch = "scratch"

func key(namespace, claim string) string {
	return folder.Entry{Namespace: namespace, Claim: claim}.Key()
}

func (r *record) key() string { return key(r.Namespace, r.Claim) }

func newRecord(m folder.Machine, e folder.Entry) *record {
	return &record{Entry: e, file: filepath.Join(m.RecordsDir(), key(e.Namespace, e.Claim)+".json")}
}

// readRecords returns those that can be read, also with an error.
func readRecords(m folder.Machine) (all []*record, failed error) {
	entries, err := os.ReadDir(m.RecordsDir())
	if !errors.Is(err, fs.ErrNotExist) {
		failed = err
	}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) != ".json" {
			continue
		}
		r := &record{file: filepath.Join(m.RecordsDir(), entry.Name())}
		text, err := os.ReadFile(r.file)
		if err == nil {
			err = json.Unmarshal(text, r)
		}
		if r.stored = string(text); err != nil {
			failed = errors.Join(failed, fmt.Errorf("read %s: %w", r.file, err))
		} else {
			all = append(all, r)
		}
	}
	return all, failed
}

// save writes the record if it has changed.
func (r *record) save() error {
	text, err := json.Marshal(r)
	if err != nil || string(text) == r.stored {
		return err
	}
	if dir := filepath.Dir(r.file); r.stored == "" {
		err = cmp.Or(os.MkdirAll(dir, 0o700), durable.SyncDir(filepath.Dir(dir)))
	}
	if err := cmp.Or(err, durable.Replace(r.file, text)); err != nil {
		return fmt.Errorf("note its state: %w", err)
	}
	r.stored = string(text)
	return nil
}

func (r *record) enter(next phase) error {
	was := r.Phase
	r.Phase = next
	err := r.save()
	if err != nil {
		r.Phase = was
	}
	return err
}

func (r *record) state() folder.State {
	switch {
	case r.Importing:
		return folder.Importing
	case r.Phase == ordinary:
		return folder.Released
	}
	return folder.Attached
}

// forgetBase forgets that both sides were ever equal, so that neither overwrites the other.
func (r *record) forgetBase() {
	r.Files, r.Volume, r.Equal, r.Fresh, r.Importing, r.Base = "", "", 0, false, false, filesync.Base{}
}

// lacksBase tells whether the sides are not known to have ever been equal.
func (r *record) lacksBase() bool {
	return r.Files == "" && r.Volume == "" && !r.Fresh && !r.Importing
}

// nameBeside returns a free name that says what a version is.
func (r *record) nameBeside(what string) string {
	return fmt.Sprintf("%.200s.rookery-%s-%s-%.4s", filepath.Base(r.Path), what, time.Now().Format("20060102"), strings.ToLower(rand.Text()))
}

// nextKept notes and returns the name for a version that has lost a conflict.
func (r *record) nextKept() (string, error) {
	name := r.nameBeside("kept")
	r.Kept = append(r.Kept, name)
	return name, r.save()
}

// kept returns the paths of those that still exist.
func (r *record) kept() (paths []string) {
	for _, name := range r.Kept {
		path := filepath.Join(filepath.Dir(r.Path), name)
		if _, err := os.Lstat(path); err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// isDeleted tells a released directory whose project's directory is gone too.
func (r *record) isDeleted() bool {
	if r.File || r.Phase != ordinary || r.Retired || r.Move != "" {
		return false
	}
	_, err := os.Lstat(filepath.Dir(r.Path))
	return errors.Is(err, fs.ErrNotExist)
}

// createMissing makes an empty directory, as Docker does, or a file that is to get its claim's.
func (r *record) createMissing() error {
	if r.Phase != ordinary && (!r.File || hasCover(r)) {
		return nil
	} else if _, err := os.Lstat(r.Path); !errors.Is(err, fs.ErrNotExist) {
		return err
	} else if !r.File {
		return os.MkdirAll(r.Path, 0o755)
	}
	return cmp.Or(os.MkdirAll(filepath.Dir(r.Path), 0o755), at(r, place.createFile))
}
