package copies

import "github.com/rundigitalplatform/rookery/volume"

// Opened is the store if it is open, else nil; unlike [Copier.Disk] it never makes one. walks: to say how full a
// volume is, it looks at every file.
func (c *Copier) Opened() (store volume.Store, walks bool) {
	opened := c.opened()
	if opened == nil {
		return nil, false
	}
	_, walks = opened.(slow)
	return opened, walks
}
