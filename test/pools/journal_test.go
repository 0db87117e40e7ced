package pools

import (
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// The last write is only in the journal each time: a volume that is written so little gets a snapshot every five minutes.
func TestAJournalIsOnTheDiskOfItsReplica(t *testing.T) {
	labtest.Soak(t)
	s := site{labtest.Start(t, "pooljournal", lab.Options{Peers: 3}), t}
	s.sh("h3", "sed 's/, every: 10s//' testdata/classes.yaml | rookery apply -f -; rookery cordon h2 h3")
	s.addPool("h2")
	s.addPool("h1")
	s.deploy("db", "big")
	s.write("db", "first")
	s.sh("h3", "rookery uncordon h2; rookery volumes synchronous db on")
	journaled := func(text, dir string) {
		t.Helper()
		s.until("h3", note("db", "state"), `"promotable":["h2"]`)
		s.until("h2", "rookery exec deploy/db -- sh -c 'echo "+text+" >/data/file; sync /data/file'; grep -ah "+text+" "+dir+"/journal/*", text)
	}
	journaled("second", "$D/replicated")
	s.until("h2", "rookery pools extract $D --to $D.out >/dev/null; grep -rh second $D.out", "second")

	s.sh("h3", "rookery volumes move db --pool default")
	journaled("third", s.VolumeDir("h2"))
	s.until("h2", "echo files: $(ls $D/replicated/journal | wc -l)", "files: 0")

	s.sh("h3", "rookery volumes move db --pool big")
	journaled("fourth", "$D/replicated")
	s.must(s.Kill(t.Context(), "h2"))
	s.must(s.Crash(t.Context(), "h1"))
	s.must(s.Start(t.Context(), "h2"))
	s.until("h3", "rookery volumes promote db --yes; rookery exec deploy/db --request-timeout=5s -- hostname", "db-")
	s.reads("db", "fourth")
}
