package pools

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

func (d *disk) journalDir() string { return filepath.Join(d.replicatedDir(), journal.Dir) }

// JournalDirs returns the directories for journals, by pool. It leaves out the default pool, and those that are away or have not
// been checked yet. It touches no disk.
func (s *Set) JournalDirs() map[string]string {
	dirs := map[string]string{}
	for _, d := range s.all()[1:] {
		select {
		case <-d.checked:
			if d.failure() == nil {
				dirs[d.name] = d.journalDir()
			}
		default:
		}
	}
	return dirs
}

// JournalRoom returns the free bytes on the disk with one of [Set.JournalDirs]. It fails if that disk is not mounted.
func (s *Set) JournalRoom(dir string) (int64, error) {
	for _, d := range s.all() {
		if d.journalDir() == dir {
			if err := d.usable(); err != nil {
				return 0, err
			}
			return s.cfg.JournalRoom(dir)
		}
	}
	return 0, fmt.Errorf("the pool with %s was removed", dir)
}

// mirror has the synced writes that a peer's replicas of synchronous volumes have beyond their snapshots. It is read without
// the peer's daemon.
type mirror struct {
	journal *journal.Store
	entries map[string]lifecycle.Entry
}

// readMirror reads the journals in the directories of some pools, and the ledger if the default pool is among them.
func readMirror(dirs ...string) (mirror, error) {
	m := mirror{journal: journal.NewStore(journal.Space{}), entries: map[string]lifecycle.Entry{}}
	for _, dir := range dirs {
		if err := m.journal.Attach(newDisk(Config{}, "", entry{Dir: dir}).journalDir()); err != nil {
			return m, err
		}
	}
	if m.journal.Unused() {
		return m, nil
	}
	for _, dir := range dirs {
		if _, err := os.Lstat(filepath.Join(dir, markerFile)); err == nil {
			continue // only the default pool has a ledger; in another pool, a file of that name is the user's
		}
		book, err := ledger.Open(filepath.Join(dir, "ledger.json"))
		if err != nil {
			return m, err
		}
		maps.Copy(m.entries, book.Content().Entries)
	}
	return m, nil
}

// complete returns a volume's newest snapshot with the changes that follow it, if these are the newest data. Otherwise it
// returns d. A volume's files are newer, unless a failover has only begun to replay the changes into them.
func (m mirror) complete(store readable, d Data) Data {
	if e, known := m.entries[d.Name]; d.Err != nil || d.Local || d.Withdrawn || d.Files && (!known || e.Writable) {
		return d
	}
	snapshot := newestSnapshot(store, d.Name)
	changes := m.journal.After(d.Name, snapshot.snapshot)
	if changes == nil {
		return d
	}
	snapshot.Volume, snapshot.Changes = d.Volume, changes
	snapshot.Files = false
	return snapshot
}
