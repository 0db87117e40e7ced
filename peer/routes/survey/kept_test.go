package survey

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/volume/copies"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// disks are peers with what each has of one deleted volume. h3 does not answer, and h4 is away.
type disks struct {
	Copier
	have      map[string]copies.Data
	discarded []string
}

func (d *disks) SnapshotRecords() []lifecycle.Record { return nil }

func (d *disks) Inventory(_ context.Context, peer string, _ bool) (copies.Inventory, error) {
	if peer == "h3" {
		return copies.Inventory{}, errors.New("timeout")
	}
	return copies.Inventory{Data: map[string]copies.Data{"pvc-1": d.have[peer]}}, nil
}

func (d *disks) Discard(_ context.Context, peer, _ string) error {
	if d.discarded = append(d.discarded, peer); peer == "h1" {
		return errors.New("read-only file system")
	}
	return nil
}

func (d *disks) survey() Survey {
	none := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	return Survey{
		Copier: d, PVs: corelisters.NewPersistentVolumeLister(none), Pods: corelisters.NewPodLister(none),
		Claims: corelisters.NewPersistentVolumeClaimLister(none),
		Peers: func() map[string]lifecycle.Peer {
			return map[string]lifecycle.Peer{"h1": {Alive: true}, "h2": {Alive: true}, "h3": {Alive: true}, "h4": {}}
		},
	}
}

func deleted(epoch int, snapshot string, files bool, age time.Duration) (d copies.Data) {
	d.Head, d.Files, d.Writable = lifecycle.Position{Epoch: epoch, Snapshot: snapshot}, files, files
	d.Kept = &lifecycle.Kept{ID: "id", Reason: lifecycle.Deleted, Age: age, Life: time.Hour}
	return d
}

// A restore takes the data of the first peer, so that has to be the one with all of it.
func TestKeptNamesTheNewestFirst(t *testing.T) {
	for name, tt := range map[string]struct {
		h1, h2          copies.Data
		peers, snapshot string
	}{
		"a later snapshot":                {deleted(1, "a", false, 0), deleted(1, "b", false, 0), "h2,h1", "b"},
		"a later epoch, by a late clock":  {deleted(1, "b", false, 0), deleted(2, "a", false, 0), "h2,h1", "a"},
		"files have more than a snapshot": {deleted(1, "a", false, 0), deleted(1, "a", true, 0), "h2,h1", ""},
		"files of an earlier epoch":       {deleted(1, "b", true, 0), deleted(2, "a", false, 0), "h2,h1", "a"},
		"the newer one has expired":       {deleted(1, "a", false, 0), deleted(1, "b", false, time.Hour), "h1", "a"},
	} {
		kept, err := (&disks{have: map[string]copies.Data{"h1": tt.h1, "h2": tt.h2}}).survey().Kept(t.Context())
		if err != nil || len(kept.Items) != 1 {
			t.Fatalf("%s: %+v, %v", name, kept, err)
		}
		if k := kept.Items[0]; strings.Join(k.Peers, ",") != tt.peers || k.Snapshot != tt.snapshot {
			t.Errorf("%s: snapshot %q on %v, want %q on %s", name, k.Snapshot, k.Peers, tt.snapshot, tt.peers)
		}
		if len(kept.Unasked) != 2 || kept.Unasked["h3"] != "timeout" || kept.Unasked["h4"] == "" {
			t.Errorf("%s: the peers that were not heard are said to be %v", name, kept.Unasked)
		}
	}
}

func TestDiscardGoesOnAfterAFailure(t *testing.T) {
	d := &disks{have: map[string]copies.Data{"h1": deleted(1, "a", false, 0), "h2": deleted(1, "a", false, 0)}}
	if err := d.survey().Discard(t.Context(), "other"); err == nil || len(d.discarded) > 0 {
		t.Errorf("an unknown ID: %v, discarded on %v", err, d.discarded)
	}
	err := d.survey().Discard(t.Context(), "id")
	if err == nil || !strings.Contains(err.Error(), "on h1: read-only") || !slices.Equal(d.discarded, []string{"h1", "h2"}) {
		t.Errorf("%v, discarded on %v", err, d.discarded)
	}
}

func TestAPeerThatIsStartingDoesNotSayThatThereAreNoVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ready := (&disks{}).survey(), time.Now().Add(patient+time.Second)
		s.Synced = func() bool { return time.Now().After(ready) }
		if _, err := s.Volumes(t.Context()); err == nil || !strings.Contains(err.Error(), "is starting") {
			t.Errorf("at first: %v", err)
		}
		if _, err := s.Volumes(t.Context()); err != nil || !s.Synced() {
			t.Errorf("then: %v", err)
		}
	})
}

func TestDataThatWasRestoredIsNotOfferedAgain(t *testing.T) {
	kept := []inventory.Kept{{ID: "id", Name: "k", Claim: "shop/db", Reason: lifecycle.Diverged, Peers: []string{"h2"}}}
	for sources, offered := range map[string]bool{",": true, ",k": false, ",k,": false, ",k,other": true} {
		var r lifecycle.Record
		r.Claim = "shop/db"
		for source := range strings.SplitSeq(sources, ",") {
			r.History = append(r.History, lifecycle.Epoch{Source: source})
		}
		all := (&site{View: lifecycle.View{Records: []lifecycle.Record{r}}}).diverged(kept)
		if len(all) != 1 || strings.Contains(all[0].Do, "volumes restore") != offered {
			t.Errorf("with epochs from %q: %v", sources, all)
		}
	}
}

func TestWhichPeersLackASnapshot(t *testing.T) {
	r := lifecycle.Record{Name: "point", Made: true, Copies: []string{"has", "lacks", "acknowledged", "silent"}}
	r.Frozen, r.History = true, []lifecycle.Epoch{{Primary: "h1", From: lifecycle.Position{Snapshot: "a"}}}
	has := copies.Inventory{Data: map[string]copies.Data{"point": {Entry: lifecycle.Entry{Head: r.Epoch().From}}}}
	primary := has
	primary.Lags = map[string]map[string]time.Duration{"point": {"lacks": 0, "acknowledged": 0}}
	s := &site{inventories: map[string]copies.Inventory{"h1": primary, "has": has, "lacks": {}}}
	s.Records, s.Peers = []lifecycle.Record{r}, map[string]lifecycle.Peer{"acknowledged": {}, "silent": {}}
	if got := s.lacking()["point"]; !slices.Equal(got, []string{"lacks", "silent"}) {
		t.Errorf("%v lack it", got)
	}
	s.inventories["h1"] = copies.Inventory{} // it has given the point up, and knows nothing of the silent peers
	if got := s.lacking()["point"]; !slices.Equal(got, []string{"h1", "lacks"}) {
		t.Errorf("%v lack it", got)
	}
}

// Replicas of one snapshot differ by their journals, and only that of a replica in sync is whole.
func TestTheReplicaWithTheWholeJournalComesFirst(t *testing.T) {
	replica := func(peer string, changes, inSync bool) holding {
		entry := lifecycle.Entry{Head: lifecycle.Position{Epoch: 1, Snapshot: "s"}, Kept: &lifecycle.Kept{InSync: inSync}}
		return holding{peer, copies.Data{Entry: entry, Changes: changes}}
	}
	all := []holding{replica("none", false, false), replica("part", true, false), replica("whole", true, true)}
	slices.SortStableFunc(all, newestFirst)
	if got := all[0].peer + " " + all[1].peer + " " + all[2].peer; got != "whole part none" {
		t.Errorf("the order is %s", got)
	}
}
