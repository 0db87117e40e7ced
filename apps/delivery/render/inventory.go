package render

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
)

// inventory finds what is defined twice.
type inventory struct {
	namespace string // of what names none
	seen      map[delivery.Item]entry
}

type entry struct {
	place   string
	content map[string]any // of an object
}

// add puts what a unit has rendered into c.
func (v inventory) add(c *Contents, u *unit) error {
	for _, o := range u.objects {
		kind := o.GroupVersionKind()
		id := delivery.Item{Group: kind.Group, Kind: kind.Kind, Namespace: o.GetNamespace(), Name: o.GetName()}
		if first, err := v.claim(id, entry{o.place, o.Object}); err != nil {
			return err
		} else if first {
			c.Objects, c.places[o.Unstructured] = append(c.Objects, o.Unstructured), o.place
		}
	}
	for _, r := range u.releases {
		id := delivery.Item{Group: delivery.Group, Kind: delivery.KindHelmRelease, Namespace: r.Namespace, Name: r.Name}
		if _, err := v.claim(id, entry{place: u.file}); err != nil {
			return err
		}
		c.Releases = append(c.Releases, r)
	}
	if u.project != nil {
		id := delivery.Item{Group: delivery.Group, Kind: delivery.KindComposeProject, Name: translate.Namespace(u.project.Name)}
		if _, err := v.claim(id, entry{place: u.file}); err != nil {
			return err
		}
		c.Projects = append(c.Projects, u.project)
	}
	return nil
}

// claim lets an object repeat only if it is the same, as a Namespace in the directory of each of its applications.
func (v inventory) claim(id delivery.Item, e entry) (first bool, _ error) {
	key := id
	key.Namespace = cmp.Or(id.Namespace, v.namespace)
	earlier, repeated := v.seen[key]
	if !repeated {
		v.seen[key] = e
	} else if e.content == nil || !reflect.DeepEqual(e.content, earlier.content) {
		return false, fmt.Errorf("%s is defined twice, by %s and by %s: rename one, leave one out by %s, "+
			"or choose a path that has only one", id, earlier.place, e.place, ignoreFile)
	}
	return !repeated, nil
}

func newInventory(namespace string) inventory {
	return inventory{namespace: namespace, seen: map[delivery.Item]entry{}}
}
