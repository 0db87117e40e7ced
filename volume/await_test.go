package volume_test

import (
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume"
)

func TestAHomeThatMayHaveAPartOfTheFilesIsRemembered(t *testing.T) {
	pv, err := volume.Provision(&v1.PersistentVolumeClaim{}, volume.Classes()[0], "h1", nil)
	if err != nil {
		t.Fatal(err)
	}
	volume.Await(pv, "h1") // what h1 has is not from the backup
	for _, home := range []string{"h2", "h3", "h2", "h1"} {
		if err := volume.Place(pv, home); err != nil {
			t.Fatal(err)
		}
		volume.Filling(pv, time.Now())
	}
	volume.Filled(pv)
	if got := volume.RecordOf(pv, nil).Abandoned; !slices.Equal(got, []string{"h2", "h3"}) {
		t.Errorf("abandoned: %v", got)
	}
}
