package identity

import (
	"errors"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/cluster/spare"
)

// spareIn has a copy of each file of the identity in a data directory.
func spareIn(dir string) spare.File { return spare.File(filepath.Join(dir, "pki", "spare.key")) }

// Mend puts back damaged files of the identity in the data directory dir, as far as [Identity.KeepSpare] has copies of them, and
// returns their paths. What is still wrong after that, [Load] says. No daemon may be running there.
func Mend(dir string) ([]string, error) {
	mended, err := spareIn(dir).Mend()
	if err != nil {
		return mended, err
	}
	if _, err := Load(dir); !errors.As(err, new(*DamagedError)) {
		return mended, nil
	}
	more, err := spareIn(dir).Restore()
	return append(mended, more...), err
}

// KeepSpare makes a second copy of the files as they are, for [Mend].
func (id *Identity) KeepSpare() error {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.keepSpare()
}

func (id *Identity) keepSpare() error {
	return spareIn(id.dir).Keep("ca.crt", "ca.key", authoritiesFile, "sa.key", "sa.pub", "peer.crt", "peer.key",
		"gossip.key", gossipRingFile, "wireguard.key", "cluster.json", witnessFile, "../admin.kubeconfig")
}
