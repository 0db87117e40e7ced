package survey

import (
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/copies"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func TestOnlyAWholeSnapshotHasTheSizeOfItsVolume(t *testing.T) {
	got := transfers([]copies.Sending{{Peer: "h3", Bytes: 5}, {Peer: "h2", Bytes: 7, Whole: true}}, 100)
	if want := []inventory.Transfer{{Peer: "h2", Sent: 7, Total: 100}, {Peer: "h3", Sent: 5}}; !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}
