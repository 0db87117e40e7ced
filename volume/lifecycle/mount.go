package lifecycle

import (
	"errors"
	"slices"
)

// Mount is the name of the [Pod] that stands for the mounts of a volume. It writes as any other, but has to give way.
const Mount = "(a mount)"

// Starting is the name of the [Pod] that stands for whoever asks for the files of a volume just now.
const Starting = "(one that starts)"

// GivesWay tells whether it only stands for something that ends when the volume is needed elsewhere.
func (pod Pod) GivesWay() bool { return pod.Name == Mount || pod.Name == Journaling }

// ErrLeaving is that a volume is about to go on elsewhere or later, with all that was written.
var ErrLeaving = errors.New("it is being moved, or its peer is being stopped")

// Mountable says why the mounts of a volume have to end, and no new one may wait for it; nil: they are in nobody's way.
func Mountable(v *View, name string) error {
	if err := Readable(v, name); err != nil {
		return err
	}
	without := *v
	without.Pods = slices.DeleteFunc(slices.Clone(v.Pods), Pod.GivesWay)
	p := newPlanner(&without)
	mounted := slices.ContainsFunc(v.Pods, func(pod Pod) bool { return pod.Name == Mount && slices.Contains(pod.Volumes, name) })
	switch g := p.groupOf(name); {
	case p.hasFrozenCopy(g[0]) && !g[0].Ending && !p.Stopping:
	case g.any(func(r *Record) bool { return r.Ending || r.Restore.Name != "" || r.Promote != "" }) || !p.whole(g):
		return Openable(v, name)
	case p.Stopping || p.user(g) == nil && p.destination(g) != "":
		return ErrLeaving
	case !g.insists() && slices.Contains(p.Exposed, name): // its folder is cleared first, which may fail
	case mounted && p.journaled(g).has(name) && !p.served(p.record(name)): // they come back through the journal
		return ErrLeaving
	}
	return nil
}
