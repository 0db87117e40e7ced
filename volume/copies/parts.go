package copies

import (
	"errors"
	"slices"

	"github.com/rundigitalplatform/rookery/volume"
)

// dropParts frees the room of first copies that nobody will go on with: their volumes are gone, or wanted elsewhere.
// listed are the names in the stores. A part is of no use but to shorten a transfer, so no plan knows of it.
func (c *Copier) dropParts(listed []string, all records) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range listed {
		s, self := all.byName[name], c.cfg.Peer
		_, whole := c.state.local[name]
		wanted := s != nil && (s.Primary() == self || s.Target == self || slices.Contains(s.Copies, self))
		parts := c.shelf.engine(name).Parts
		if parts == nil || whole || wanted || c.receiver.receiving(name) {
			continue
		}
		c.running.Go(func() {
			if err := parts.DropParts(name); err != nil && !errors.Is(err, volume.ErrPoolAway) {
				c.cfg.Log.Warn("what is left of an unfinished copy is not deleted", "volume", name, "err", err)
			}
		})
	}
}
