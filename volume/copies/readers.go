package copies

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// clone is a volume that has one snapshot of another, for a reader.
type clone struct{ name, snapshot string }

// readerName returns a new name for a volume that exists only while somebody reads it.
func readerName() string { return readPrefix + strings.ToLower(rand.Text()) }

// cloneForReader adds a clone of a volume as it is now to have. With group, it also adds clones of the same moment for
// the other volumes of its consistency group.
func (c *Copier) cloneForReader(ctx context.Context, name string, group bool, have map[string]clone) error {
	d, err := c.disk()
	if err != nil {
		return err
	}
	names := []string{name}
	if group {
		c.inspect(func(v *lifecycle.View) {
			for _, r := range lifecycle.GroupOf(v, name) {
				if r.Name != name && have[r.Name] == (clone{}) && lifecycle.Readable(v, r.Name) == nil {
					names = append(names, r.Name)
				}
			}
		})
	}
	return c.holding(ctx, func() error {
		local := make([]lifecycle.Local, len(names))
		for i, name := range names {
			local[i], _ = c.lookup(name)
		}
		ids, err := d.Take(ctx, names, local)
		if err != nil {
			return err
		}
		for i, name := range names {
			one := clone{readerName(), ids[i]}
			if err := d.Store.Clone(ctx, one.name, name, one.snapshot); err != nil {
				return errors.Join(err, d.Store.Remove(context.WithoutCancel(ctx), one.name))
			}
			have[name] = one
		}
		return nil
	}, names...)
}
