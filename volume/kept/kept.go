// Package kept brings back data that belongs to no volume: that of a deleted claim, or what a volume went on without.
// The data becomes a new claim, or replaces what its claim has now. The peers decide what is kept and for how long
// (volume/lifecycle). Package volume/operation/rewind does the work.
package kept

import (
	"fmt"
	"strings"

	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
)

// Find splits kept data into that with an ID and all other. It is an error if none has the ID.
func Find(all []inventory.Kept, id string) (items, others []inventory.Kept, err error) {
	var ids []string
	for _, k := range all {
		if rewind.IsOf(k, id) {
			ids = append(ids, k.ID)
		}
		if k.ID == id {
			items = append(items, k)
		} else {
			others = append(others, k)
		}
	}
	switch {
	case len(items) > 0:
		return items, others, nil
	case len(ids) > 0:
		return nil, nil, fmt.Errorf("%s is a claim: name its kept data by the ID, %s", id, strings.Join(ids, " or "))
	}
	return nil, nil, fmt.Errorf("there is no kept data with the ID %q: `rookery volumes kept` lists it", id)
}
