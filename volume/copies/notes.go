package copies

import (
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// Notes are what this peer knows of the data in its pools, by name. known is false before the first plan, which needs
// no quorum. It touches no disk.
func (c *Copier) Notes() (all map[string]contents.Note, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all = make(map[string]contents.Note, len(c.state.local))
	for name, l := range c.state.local {
		about := c.state.owner(name, l)
		note := contents.Note{Claim: about.Claim, Manifest: about.Manifest, Files: l.Files, Pool: l.Pool}
		if l.Kept != nil {
			note.Kept = l.Kept.Reason
		}
		all[name] = note
	}
	return all, c.state.planned
}

// owner describes the volume that some data is of. For a snapshot that is its source; zero: that is gone.
func (s *state) owner(name string, l lifecycle.Local) lifecycle.About {
	record := s.records.byName[name]
	switch {
	case record != nil && record.Frozen:
		if source := s.records.byName[record.Source.Name]; source != nil {
			return source.About
		}
		return s.local[record.Source.Name].About
	case l.About.Frozen:
		return lifecycle.About{}
	case record != nil && l.About.Manifest == "" && record.Manifest != "": // it is noted only with a quorum
		return record.About
	}
	return l.About
}
