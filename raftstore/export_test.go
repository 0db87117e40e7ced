package raftstore_test

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
)

// TestImport carries a state to a cluster of another peer, which others join.
func TestImport(t *testing.T) {
	old := rafttest.NewCluster(t, nil, "a")
	for _, key := range []string{"/keep/1", "/keep/2", "/drop/1"} {
		if _, err := write(old.Leader(), key, "x"); err != nil {
			t.Fatal(err)
		}
	}
	var state bytes.Buffer
	revision, err := old.Leader().Export(&state)
	if err != nil || revision != old.Leader().Revision() {
		t.Fatal(revision, err)
	}

	site := rafttest.NewCluster(t, nil)
	cfg := raftstore.Config{Name: "b", Dir: filepath.Join(site.Dir, "b")}
	if err := raftstore.Import(raftstore.Config{Name: "b", Dir: t.TempDir()}, bytes.NewReader(state.Bytes()[:state.Len()-5]), nil); err == nil {
		t.Error("a part of a state was imported")
	}
	change := func(kv *raftstore.KV) (*raftstore.KV, error) {
		if strings.HasPrefix(kv.Key, "/drop/") {
			return nil, nil
		}
		return kv, nil
	}
	if err := raftstore.Import(cfg, bytes.NewReader(state.Bytes()), change); err != nil {
		t.Fatal(err)
	}
	if err := raftstore.Import(cfg, bytes.NewReader(state.Bytes()), change); err == nil || !strings.Contains(err.Error(), "has a state already") {
		t.Errorf("twice: %v", err)
	}
	site.Revive("b")
	lead := site.Leader()
	if lead.Revision() <= revision+1000 {
		t.Errorf("the revision is %d, after %d", lead.Revision(), revision)
	}
	if _, err := write(lead, "/keep/3", "new"); err != nil {
		t.Fatal(err)
	}
	site.Join(site.Start("c", false))
	site.Agree()
	for _, p := range site.Peers() {
		if list, err := p.List("/", "", 0, 0); err != nil || list.Total != 3 {
			t.Errorf("%s has %d keys, %v", p.Name, list.Total, err)
		}
	}
}
