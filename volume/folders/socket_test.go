package folders

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/folder"
)

func TestAPathThatRootHasGivenAwayIsNotAttached(t *testing.T) {
	machine, dir := folder.Machine(t.TempDir()), t.TempDir()
	m := &Manager{workers: map[string]*worker{}, cfg: Config{
		Machine: machine, Sync: func(context.Context) error { return errors.New("no cluster") },
	}}
	for claim, path := range map[string]string{"same": "/data", "inner": "/data/db", "apart": "/other"} {
		for _, namespace := range []string{"old", "new"} {
			w := &worker{Manager: m, record: newRecord(machine, folder.Entry{Namespace: namespace, Claim: claim, Path: dir + path})}
			w.report(w.record.save())
			m.workers[w.record.key()] = w
		}
	}
	register := func(namespace string) { // it fails only at the claim, which comes last
		if m.register(t.Context(), folder.Entry{Namespace: namespace, Claim: "same", Path: dir + "/data"}) == nil {
			t.Fatal("a claim was found without a cluster")
		}
	}
	register("new")
	records, err := readRecords(machine)
	if err != nil || len(records) != len(m.workers) {
		t.Fatal(records, err)
	}
	for _, r := range records {
		if (r.TakenBy == "new") != (r.Namespace == "old" && r.Claim != "apart") {
			t.Errorf("the record is %s", r.stored)
		}
	}
	old := m.worker(key("old", "same"))
	if err := (&pass{worker: old}).attach(t.Context(), stepImport); err == nil || !strings.Contains(err.Error(), "project new") {
		t.Errorf("attaching: %v", err)
	}
	if register("old"); old.record.TakenBy != "" || m.worker(key("new", "same")).record.TakenBy != "old" {
		t.Error("root cannot give the path back")
	}
}
