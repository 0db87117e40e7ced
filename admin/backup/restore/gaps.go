package restore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Gap is something of the site that a backup was not to have. What it was to have is [backup.Backup.Lacking].
type Gap struct {
	// What names it, and Do is what a person can do about it.
	What string `json:"what"`
	Do   string `json:"do"`
	// Harmless: the site runs without it.
	Harmless bool `json:"harmless,omitempty"`
}

// Gaps are all that the site needs beside the backup and the images of registries.
func (c *Contents) Gaps() (all []Gap) {
	add := func(names []string, what, do string, harmless bool) {
		if len(names) > 0 {
			all = append(all, Gap{fmt.Sprintf(what, printable.Line(strings.Join(names, ", "))), do, harmless})
		}
	}
	add(c.Aliases.AllIn("", c.Unsaved), "the files of %s", "`rookery backup save` saves them", false)
	add(c.Aliases.AllIn("", c.Waiting), "the kept data that %s waits for", "Run `rookery volumes restore`, and save again", false)
	add(c.Aliases.AllIn("", c.OnShares), "the files of %s, which are on a NAS", "Back them up there", false)
	add(c.HostPaths, "the files in %s, which stay on their machines", "Back them up there, or make them live folders", false)
	add(c.Aliases.AllIn("", c.Released), "changes to the folders %s since `compose down`",
		"Back them up on their machine, or run `rookery compose up` and save again", true)
	add(c.sourceDirs, "the directories %s, which Sources follow", "What they have applied is there", true)
	if c.Images == nil {
		return append(all, Gap{What: "images that were loaded or built, which the version that made it did not save",
			Do: "Keep their archives, bundles and build contexts"})
	}
	var unsaved, built []string
	for _, image := range c.Images.List {
		if !c.Images.Saved {
			unsaved = append(unsaved, image.String())
		} else if image.Built && len(image.Names) > 0 {
			built = append(built, image.String())
		}
	}
	add(unsaved, "the images %s, which no registry may have", "`rookery backup save` saves them", false)
	add(c.Images.Missing, "the images %s, which workloads name and no peer had", "`rookery image load FILE` loads them", false)
	add(c.Images.Unasked, "images that only %s had, which did not answer", "Save again when `rookery status` is well", false)
	add(built, "the build contexts of %s, unless they are live folders", "The built images are there", true)
	return all
}

// Complete tells whether the whole site would run from the backup and its registries.
func (c *Contents) Complete() bool {
	unread := func(v backup.Volume) bool {
		_, read := c.Files[v.Name]
		return !read && !v.Transient
	}
	return c.Lacking() == nil && len(c.Locked) == 0 && !c.StateUnchecked && !slices.ContainsFunc(c.Volumes, unread) &&
		!slices.ContainsFunc(c.Gaps(), func(g Gap) bool { return !g.Harmless })
}
