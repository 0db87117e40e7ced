package adminapi

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

func TestMergeImages(t *testing.T) {
	web := []adminwire.ImageUse{{Workload: "n/deployment/web", Ref: "app:1"}}
	lost := []adminwire.ImageUse{{Workload: "n/cronjob/c", Ref: "lost:1"}}
	var got []string
	for _, row := range mergeImages([]Image{
		{Uses: web, Missing: map[string]string{"h3": "no room"}},
		{ID: "1", Peers: []string{"h2"}, Uses: web},
		{ID: "1", Names: []string{"app:1"}, Peers: []string{"h1"}, Uses: web},
		{ID: "0", Names: []string{"app:1"}, Peers: []string{"h2"}},
		{Uses: lost, Missing: map[string]string{"h1": "no peer"}},
		{Uses: lost, Missing: map[string]string{"h2": "no peer"}},
	}) {
		got = append(got, fmt.Sprint(row.Titles(), row.ID, row.Peers, row.Missing, len(row.Uses)))
	}
	want := []string{"[app:1]0[h2] map[] 0", "[app:1]1[h1 h2] map[h3:no room] 1", "[lost:1][] map[h1:no peer h2:no peer] 1"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
