package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
)

// inRestic is a backup that names snapshots of the claims a and b, and lacks c.
func inRestic(t *testing.T) File {
	b := backuptest.New(t, "a", "b", "c")
	b.Restic, b.Files = &backup.Repository{Address: "/mnt/restic", ID: "id"}, nil
	b.Volumes[0].Snapshot, b.Volumes[1].Snapshot, b.Volumes[2].Lacks = "aaaa", "bbbb", "h3 is away"
	return File{Address: backuptest.Store(t, b)}
}

func TestOnlyASnapshotThatWasReadIsVerified(t *testing.T) {
	file := inRestic(t)
	c, err := file.Read(t.Context(), Options{})
	if err != nil || c.Format != 3 || len(c.Files) > 0 || strings.Count(fmt.Sprint(c.Lacking()), "lacks") != 1 {
		t.Fatalf("without restic: %+v, %v", c, err)
	}
	file.Restic = func(_ context.Context, _ backup.Repository, v backup.Volume) error {
		return map[string]error{"bbbb": errors.New("a pack is missing")}[v.Snapshot]
	}
	c, err = file.Verify(t.Context(), Options{})
	if _, read := c.Files["pv-a"]; !read || len(c.Files) != 1 || !strings.Contains(fmt.Sprint(err), "shop/b: a pack is missing") {
		t.Errorf("verified %v: %v", c.Files, err)
	}
}

func TestEachVolumeIsFilledFromItsSnapshot(t *testing.T) {
	var tried []string
	filler := Filler{From: inRestic(t), Out: io.Discard,
		Restic: func(_ context.Context, volume string, in backup.Repository, v backup.Volume) error {
			tried = append(tried, volume+" "+in.Address+" "+v.Snapshot)
			return map[string]error{"aaaa": errors.New("the disk is full")}[v.Snapshot]
		}}
	err := filler.Targets(t.Context(), map[string]Target{
		"pv-a": {"new-a", "shop/a"}, "pv-b": {"new-b", "shop/b"}, "pv-c": {"new-c", "shop/c"},
	})
	if got := strings.Join(tried, ", "); got != "new-a /mnt/restic aaaa, new-b /mnt/restic bbbb" {
		t.Errorf("tried %s", got)
	}
	if text := fmt.Sprint(err); !strings.Contains(text, "shop/a: the disk is full") || strings.Contains(text, "shop/b") ||
		!strings.Contains(text, "h3 is away") {
		t.Error(err)
	}
}
