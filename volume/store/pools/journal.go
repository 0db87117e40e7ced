package pools

import (
	"path/filepath"

	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

// mirror has the synced writes that a peer's replicas of synchronous volumes have beyond their snapshots. It is read without
// the peer's daemon.
type mirror struct {
	journal *journal.Store
	entries map[string]lifecycle.Entry
}

// readMirror reads the journal in the directory of a default pool. Other pools have none.
func readMirror(dir string) (m mirror, err error) {
	replicated := newDisk(Config{}, "", entry{Dir: dir}).replicatedDir()
	m.journal, err = journal.OpenStore(filepath.Join(replicated, journal.Dir), journal.Space{})
	if err != nil || m.journal.Unused() {
		return m, err
	}
	book, err := ledger.Open(filepath.Join(dir, "ledger.json"))
	if err == nil {
		m.entries = book.Content().Entries
	}
	return m, err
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
