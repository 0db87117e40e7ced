package schedule

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestBackupProblems(t *testing.T) {
	now := time.Date(2030, 1, 10, 4, 0, 0, 0, time.UTC)
	const day = 24 * time.Hour
	for name, tt := range map[string]struct {
		r    record
		want string // "": nothing is wrong
	}{
		"none was tried yet":  {record{}, "a backup to /mnt is overdue"},
		"one hangs":           {record{Last: now.Add(-2 * day)}, "a backup to /mnt is overdue"},
		"all is well":         {record{Last: now.Add(-day / 2)}, ""},
		"there never was one": {record{Failed: "connection refused"}, "there is no backup in /mnt: connection refused"},
		"one try failed":      {record{Last: now.Add(-day / 2), Failed: "connection refused"}, ""},
		"none since the day before": {
			record{Last: now.Add(-2 * day), Failed: "connection refused"}, "the newest backup in /mnt is from ",
		},
		"it lacks a volume": {
			record{Last: now.Add(-day / 2), Lacks: "shop/data"}, "the newest backup in /mnt is incomplete: shop/data",
		},
	} {
		got := tt.r.problem("/mnt", day, now)
		if (got == nil) != (tt.want == "") || got != nil && (!strings.HasPrefix(got.What, tt.want) || got.Do == "") {
			t.Errorf("%s: %+v, want %q", name, got, tt.want)
		}
	}
}

func TestBackupRecordIsReplaced(t *testing.T) {
	store := raftstore.NewMemory()
	for _, r := range []record{{Whole: "a"}, {Whole: "a", Failed: "no route"}, {Whole: "b"}} {
		if err := r.write(t.Context(), store); err != nil {
			t.Fatal(err)
		}
		if got, err := readRecord(store); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("%+v, %v, want %+v", got, err, r)
		}
	}
}

func TestOutdatedBackups(t *testing.T) {
	old := []string{"a", "b", "c"}
	for name, tt := range map[string]struct {
		r    record
		want []string
	}{
		"later ones have no volumes":          {record{Whole: "e", WithVolumes: "b2"}, []string{"c"}},
		"the newest is whole":                 {record{Whole: "e"}, old},
		"the newest whole one is old":         {record{Whole: "b", Lacks: "x"}, []string{"a", "c"}},
		"which one is whole nobody remembers": {record{Lacks: "x"}, nil},
	} {
		if got := tt.r.outdated(old); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}
