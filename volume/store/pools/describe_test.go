package pools

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// describe updates the tables as a daemon does whose ledger has some notes.
func (p *peer) describe(notes map[string]contents.Note) {
	set := &Set{cfg: p.cfg, index: p.current()} // the one that runs has no ledger
	set.cfg.Ledger = func() (contents.Ledger, bool) { return contents.Ledger{Site: "ab", Peer: "h1", Notes: notes}, true }
	for range 2 { // the second time, each pool knows the orphans of the others
		for _, d := range p.all() {
			(&describer{set: set, disk: d}).update()
		}
	}
}

func (p *peer) says(dir, want string) {
	p.t.Helper()
	table, err := contents.Read(p.path(dir))
	if got := fmt.Sprint(table.Volumes); err != nil || got != want {
		p.t.Errorf("the table in %s has %s, %v; want %s", dir, got, err, want)
	}
}

func (p *peer) describeSome() map[string]contents.Note {
	p.wanted.Store("db", "big")
	must(p.t, p.store.Create(p.t.Context(), "db", 0))
	must(p.t, p.Local().Create(p.t.Context(), "cache", 0))
	notes := map[string]contents.Note{"db": {Claim: "shop/db"}, "cache": {Claim: "shop/cache"}}
	p.describe(notes)
	return notes
}

func TestATableIsWrittenOnlyWhenItChanges(t *testing.T) {
	p := newPeer(t)
	notes := p.describeSome()
	p.says("big", "[shop/db: primary]")
	p.says("data", "[shop/cache: primary]")
	files, old := []string{p.path("big", contents.File), p.path("big", "README.txt")}, time.Unix(1e9, 0)
	for _, file := range files {
		must(t, os.Chtimes(file, old, old))
	}
	_, err := p.store.Snapshot(t.Context(), "db")
	must(t, err)
	p.start()
	must(t, p.disk("big").await())
	p.describe(notes)
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || !info.ModTime().Equal(old) {
			t.Errorf("%s is written after a snapshot and a restart: %v", file, err)
		}
	}
	must(t, p.store.Retire(t.Context(), "db"))
	p.describe(notes)
	p.says("big", "[shop/db: copy]")
	must(t, p.store.Remove(t.Context(), "db"))
	p.describe(notes)
	p.says("big", "[]")
}

func TestNoTableIsWrittenIntoABareMountPoint(t *testing.T) {
	p := newPeer(t)
	notes := p.describeSome()
	p.stop() // so the pool has not failed yet
	must(t, os.Rename(p.path("big"), p.path("unplugged")))
	must(t, os.Mkdir(p.path("big"), 0o700))
	p.describe(notes)
	must(t, os.Remove(p.path("big")))
}

func TestATableThatCannotBeWrittenIsAFault(t *testing.T) {
	p := newPeer(t)
	must(t, os.WriteFile(p.path("big", contents.File), []byte("mine"), 0o600))
	notes := p.describeSome()
	if fault := p.List()[1].ContentsFault; !strings.Contains(fault, p.path("big", contents.File)) {
		t.Errorf("the fault is %q", fault)
	}
	must(t, os.Remove(p.path("big", contents.File)))
	if p.describe(notes); p.List()[1].ContentsFault != "" {
		t.Error("the fault stays")
	}
}

func TestTheDescriptionOfAnOrphanFollowsItsData(t *testing.T) {
	p := newPeer(t)
	p.describeSome()
	set := &Set{cfg: p.cfg}
	set.cfg.Ledger = func() (contents.Ledger, bool) {
		return contents.Ledger{Site: "cd", Notes: map[string]contents.Note{"db": {Kept: "orphaned"}}}, true
	}
	(&describer{set: set, disk: p.disk("big")}).update()
	p.says("big", "[shop/db: kept (orphaned)]")
	p.wanted.Delete("db")
	must(t, p.Remove("big", "default"))
	p.settle(users{})
	(&describer{set: set, disk: p.disk("default")}).update()
	p.says("data", "[shop/cache: primary shop/db: kept (orphaned)]")
	must(t, os.Remove(p.path("big"))) // nothing is left of the pool
}
