package translate

import (
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// synchronies is the step that annotates the planned claims as x-rookery.synchronous says. It runs when all is mounted:
// unlike the keys of [claimExtension], this one does not change what becomes of a mount.
type synchronies struct {
	*translation
	claims []*v1.PersistentVolumeClaim
}

// synchronyWish is a value of the key, for the volume of a mount; "": it is not given.
type synchronyWish struct {
	user        user
	path, value string
}

func (t *translation) synchronies() synchronies {
	s := synchronies{translation: t}
	for _, object := range t.plan.Objects {
		if claim, is := object.(*v1.PersistentVolumeClaim); is {
			s.claims = append(s.claims, claim)
		}
	}
	return s
}

func (t *translation) synchronize(wishes []synchronyWish) {
	s := t.synchronies()
	for _, w := range wishes {
		if w.value != "" {
			s.grant(w.user, w.path+"."+extensionKey+".synchronous", w.value)
		}
	}
	s.grantRest()
}

// grantRest applies the project's own key to the replicated claims that have no setting.
func (s synchronies) grantRest() {
	const key = extensionKey + ".synchronous"
	given, _ := s.project.Extensions[extensionKey].(map[string]any)
	setting, has := given["synchronous"]
	if !has || len(given) > 1 {
		s.reportMisplaced("", s.project.Extensions)
		return
	}
	value := fmt.Sprint(setting)
	wanted, err := volume.ParseSynchrony(value)
	if err != nil {
		s.refuse(key, "%q is not understood: %v", value, err)
		return
	}
	for _, claim := range s.claims {
		if claim.Annotations[volume.SynchronousAnnotation] == "" && volume.BuiltInKind(claim) != volume.KindLocal {
			s.check(key, claim, wanted)
			claim.Annotations[volume.SynchronousAnnotation] = value
		}
	}
}

// warnOfOverruled warns of a volume that stays synchronous against its setting, because another one of its group is. It
// runs when the groups are complete.
func (s synchronies) warnOfOverruled() {
	for _, group := range s.volumeGroups() {
		var off, on *v1.PersistentVolumeClaim
		for _, claim := range s.claims {
			uses := func(p *pod) bool { return slices.Contains(s.exclusiveClaims(p), claim.Name) }
			switch {
			case !slices.ContainsFunc(group, uses) || volume.BuiltInKind(claim) != volume.KindReplicated:
			case claim.Annotations[volume.SynchronousAnnotation] == "false":
				off = claim
			case volume.AsksForSynchrony(claim) || !s.turnedOff(claim):
				on = claim
			}
		}
		if off != nil && on != nil {
			s.warn("volumes", "%s stays synchronous, because it is copied together with %s. To turn that off for all volumes, "+
				"write `x-rookery: {synchronous: false}` at the top of the file", alias.InProject(off), alias.InProject(on))
		}
	}
}

// turnedOff reports whether the existing claim of a planned one is annotated as asynchronous.
func (s synchronies) turnedOff(claim *v1.PersistentVolumeClaim) bool {
	old := s.site.Claims[claim.Name]
	return old != nil && old.Annotations[volume.SynchronousAnnotation] == "false"
}

func (s synchronies) grant(u user, key, value string) {
	wanted, err := volume.ParseSynchrony(value)
	if err != nil {
		s.refuse(key, "%q is not understood: %v", value, err)
		return
	}
	name := u.claimName()
	claims := slices.DeleteFunc(slices.Clone(s.claims), func(c *v1.PersistentVolumeClaim) bool {
		return c.Name != name && !u.isAnonymous(c)
	})
	if len(claims) == 0 && name != "" {
		s.refuse(key, "the claim %s is not this project's: remove the key, and use `rookery volumes synchronous`", name)
	} else if len(claims) == 0 && wanted != "" {
		s.refuse(key, "only a replicated volume can be synchronous, and %s is not in one%s", u.mount.Target, s.whyNoVolume(u))
	}
	for _, claim := range claims {
		if other := claim.Annotations[volume.SynchronousAnnotation]; other != "" && other != value {
			s.refuse(key, "%s is %s here and %s elsewhere: set it once", alias.InProject(claim), value, other)
		} else if wanted != "" {
			s.check(key, claim, wanted)
		}
		claim.Annotations[volume.SynchronousAnnotation] = value
	}
}

// check refuses a claim that cannot be synchronous. `up` looks up the classes that are not built in.
func (s synchronies) check(key string, claim *v1.PersistentVolumeClaim, wanted lifecycle.Synchrony) {
	switch {
	case volume.BuiltInKind(claim) == volume.KindLocal:
		s.refuse(key, "only a replicated volume can be synchronous, and %s has the class local", alias.InProject(claim))
	case wanted == lifecycle.Strict && len(s.site.Peers) == 1:
		s.refuse(key, "strict acknowledges no write without a copy, and there is no second peer: add one, or write true")
	}
}

// whyNoVolume ends the message about a mount that has no claim.
func (s synchronies) whyNoVolume(u user) string {
	if stays := s.folderOf(u).Stays; stays != "" {
		return " (" + stays + ")"
	} else if u.relative() != "" {
		return ": add `class: replicated` to get one"
	}
	return ": remove the key, or use a named volume without driver_opts"
}

// claimName is the claim that is mounted at the target; "": none is.
func (u user) claimName() string {
	for _, vm := range u.container.VolumeMounts {
		for _, v := range u.pod.template.Spec.Volumes {
			if vm.MountPath == u.mount.Target && vm.Name == v.Name {
				return claimref.Named(&v)
			}
		}
	}
	return ""
}

// isAnonymous tells whether a claim is the mount's anonymous volume, of any replica.
func (u user) isAnonymous(claim *v1.PersistentVolumeClaim) bool {
	return claim.Labels[alias.KindLabel] == alias.Anonymous &&
		claim.Annotations[alias.SourceAnnotation] == u.mount.owner.Name+":"+u.mount.Target
}
