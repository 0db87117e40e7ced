package ledger

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "volumes", "ledger.json")
	l, err := Open(path)
	if err == nil {
		err = l.Note("data", lifecycle.About{Claim: "shop/data"}, &lifecycle.Kept{Reason: lifecycle.Deleted}, time.Now())
	}
	if err != nil {
		t.Fatal(err)
	}
	if l, err = Open(path); err != nil || l.Content().Entries["data"].Kept.ID == "" {
		t.Fatalf("it is read as %+v, %v", l, err)
	}
	for text, want := range map[string]string{`{"version":1,"entr`: "Move it away", `{"version":2}`: "later version"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// The ledger has the head m of epoch 3, unless it is new.
func TestAdopted(t *testing.T) {
	type position = lifecycle.Position
	for _, c := range []struct {
		name      string
		fresh     bool
		snapshots string
		files     bool
		want      position
	}{
		{"as it was left", false, "k m n", true, position{Epoch: 3, Snapshot: "m"}},
		{"a copy of an earlier version", true, "k m", false, position{Snapshot: "m"}},
		{"its files", true, "k m", true, position{}},
		{"an earlier version has received more", false, "x y", false, position{Snapshot: "y"}},
		{"it has been the primary", false, "x y", true, position{}},
		{"an older disk with files", false, "a b", true, position{Epoch: lifecycle.Foreign}},
	} {
		l := lifecycle.Local{Files: c.files, Snapshots: strings.Fields(c.snapshots)}
		e := lifecycle.Entry{}
		if !c.fresh {
			e.Head = position{Epoch: 3, Snapshot: "m"}
		}
		if strings.Contains(c.snapshots, "m") {
			l.Head = e.Head
		}
		if got := adopted(e, l, !c.fresh).Head; got != c.want {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

func TestFileTakesTurnsWithItsSpare(t *testing.T) {
	f := file{path: filepath.Join(t.TempDir(), "ledger.json")}
	has := func(path, want string) {
		t.Helper()
		if data, err := os.ReadFile(path); err != nil || strings.TrimSpace(string(data)) != want {
			t.Errorf("%s has %.20q, want %.20q: %v", path, data, want, err)
		}
	}
	last := "first"
	must(t, f.replace([]byte(last)), os.Link(f.path, f.path+".backup"))
	for _, text := range []string{strings.Repeat("long", block), "short", "shorter", "x", "y"} {
		must(t, f.replace([]byte(text)))
		has(f.path, text)
		has(f.path+".spare", last)
		last = text
	}
	has(f.path+".backup", "first")
}

// A pool of another cluster is added while the ledger is open.
func TestAnOrphanedCopyGetsAHead(t *testing.T) {
	for want, l := range map[string]lifecycle.Local{
		"y": {Snapshots: []string{"x", "y"}},
		"":  {Snapshots: []string{"x", "y"}, Files: true},
	} {
		d := Disk{Ledger: New(Content{Entries: map[string]lifecycle.Entry{}}, func(Content) error { return nil })}
		note := lifecycle.Action{Kind: lifecycle.Note, Volumes: []string{"v"}, Kept: &lifecycle.Kept{Reason: lifecycle.Orphaned, Life: -1}}
		if heads, err := d.Do(t.Context(), note, []lifecycle.Local{l}, time.Now()); err != nil || heads[0].Snapshot != want {
			t.Errorf("%+v gets %+v, %v", l, heads, err)
		}
	}
}
