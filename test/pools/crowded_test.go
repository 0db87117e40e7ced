package pools

import (
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A pool that grows reserves a gigabyte ahead of its data, which is more than these disks have.
func TestACrowdedDiskHasRoomForAJournal(t *testing.T) {
	labtest.Soak(t)
	s := site{labtest.Start(t, "crowded", lab.Options{Peers: 3, VolumeDisks: true}), t}
	for _, peer := range s.Peers() {
		s.sh(peer.Name, "fallocate -l 300M "+s.VolumeDir(peer.Name)+"/filler")
	}
	s.sh("h3", "sed 's/NAME/db/g; s/CLASS/replicated/; s/200Mi/1Gi/' testdata/app.yaml | rookery apply -f -")
	s.write("db", "first")
	s.sh("h3", "rookery exec deploy/db -- dd if=/dev/urandom of=/data/large bs=1M count=600 conv=fsync")
	s.write("db", "second")
	s.until("h3", note("db", "state"), `"promotable":["h`)
	for _, peer := range s.Peers() { // a journal needs 128 MiB
		s.until(peer.Name, "df -m --output=avail "+s.VolumeDir(peer.Name)+" | awk 'NR == 2 {print ($1 > 150 ? \"enough\" : $1)}'", "enough")
		t.Log(s.sh(peer.Name, "df -m "+s.VolumeDir(peer.Name)))
	}
}
