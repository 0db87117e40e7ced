package copies

import "github.com/rundigitalplatform/rookery/volume/lifecycle"

// Resumed is [lifecycle.Resumed] now.
func (c *Copier) Resumed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return lifecycle.Resumed(c.view())
}
