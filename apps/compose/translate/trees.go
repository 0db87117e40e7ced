package translate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
)

// tree is a directory or a file that bind mounts name by a relative path, with all that they name below it. It becomes
// one claim, or one archive if it is configuration.
type tree struct {
	kind     string // compose.DirectoryClaim or compose.FileClaim
	relative string // to the project's directory
	source   string // absolute
	claim    string
	exists   bool // the claim does
	users    []user
	// archive has the files of a small directory that is only read; nil: it is a claim.
	archive []byte
}

// findTrees decides which tree each relative source is in. Claims that exist come first: a source stays in the claim
// that has its data, also when the file has lost the mount of its parent, or gained one.
func (m *mounting) findTrees(all []user) {
	for _, name := range slices.Sorted(maps.Keys(m.site.Claims)) {
		claim := m.site.Claims[name]
		kind, relative := claim.Labels[alias.KindLabel], claim.Annotations[alias.SourceAnnotation]
		if name == treeClaim(kind, relative) && m.hasCopy(name) { // not one that was restored beside it
			m.trees = append(m.trees, &tree{kind: kind, relative: relative, source: m.place(relative), claim: name, exists: true})
		}
	}
	users := slices.DeleteFunc(slices.Clone(all), func(u user) bool { return u.relative() == "" || m.folderOf(u).Path != "" })
	// Parents come first, and of one file's mounts those that can make it a claim.
	order := func(u user) string {
		return fmt.Sprint(m.place(u.relative()), "\x00", u.mount.ReadOnly && u.mount.wishes == claimExtension{})
	}
	slices.SortStableFunc(users, func(a, b user) int { return cmp.Compare(order(a), order(b)) })
	for _, u := range users {
		tr := cmp.Or(m.treeOf(u), m.newTree(u))
		if tr == nil {
			continue
		}
		if tr.relative == u.relative() {
			tr.source = u.mount.Source
		}
		if tr.users = append(tr.users, u); !slices.Contains(m.trees, tr) {
			m.trees = append(m.trees, tr)
		}
	}
	for _, tr := range m.trees {
		m.settleTree(tr)
	}
}

// relative is the source of a bind mount that was written relative; "": it is another mount.
func (u user) relative() string {
	relative, _ := relativeSource(u.mount.ServiceVolumeConfig)
	return relative
}

// place makes relative paths comparable: ".." contains "data".
func (m *mounting) place(relative string) string {
	if path.IsAbs(relative) { // of a live folder
		return path.Clean(relative)
	}
	return path.Join(m.project.WorkingDir, relative)
}

// treeOf returns the innermost tree that has a mount's source; nil: none has, or it is a file that is only read.
func (m *mounting) treeOf(u user) (found *tree) {
	info, err := m.stat(u.mount.Source)
	file, directory := err == nil && !info.IsDir(), err == nil && info.IsDir()
	configuration := file && u.mount.ReadOnly && info.Size() <= maxContent
	place := m.place(u.relative())
	for _, tr := range m.trees {
		top := m.place(tr.relative)
		switch {
		case tr.kind == alias.File:
			if top == place && !directory {
				return tr
			}
		case configuration, file && top == place, !m.contains(top, place):
		case found == nil || len(top) > len(m.place(found.relative)):
			found = tr
		}
	}
	return found
}

// contains tells whether a path is in a directory, and no link leads to it from there.
func (m *mounting) contains(dir, name string) bool {
	if !below(name, dir) {
		return false
	}
	for ; name != dir; name = path.Dir(name) {
		if m.isLink(name) {
			return false
		}
	}
	return true
}

// newTree returns a tree for a mount's source; nil: it is a file that needs no claim, or cannot be in one.
func (m *mounting) newTree(u user) *tree {
	kind := alias.Directory
	if info, err := m.stat(u.mount.Source); err == nil && !info.IsDir() {
		if written := m.site.KeepWrites && !u.mount.ReadOnly; !info.Mode().IsRegular() || !written && !m.isData(u, info) {
			return nil
		}
		kind = alias.File
	}
	claim := treeClaim(kind, u.relative()) // it exists if it was made by hand, as of a snapshot
	return &tree{kind: kind, relative: u.relative(), source: u.mount.Source, claim: claim, exists: m.hasCopy(claim)}
}

// hasCopy tells whether a claim exists, and is not that of a live folder.
func (m *mounting) hasCopy(name string) bool {
	claim := m.site.Claims[name]
	return claim != nil && (folder.StatusOf(claim).Peer == "" || m.site.Folders.Mode != compose.LiveFolders)
}

// treeClaim is the name of a tree's claim.
func treeClaim(kind, relative string) string {
	return suffixed(cmp.Or(plainLabel(relative), kind), hashOf(kind, relative))
}

// settleTree makes the claim of a tree, or its archive.
func (m *mounting) settleTree(tr *tree) {
	if len(tr.users) == 0 {
		return
	}
	first := tr.users[0].mount
	_, err := m.stat(tr.source)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing && !tr.exists && !first.creates() {
		m.refuse(first.key, "%s does not exist, and create_host_path is false: create it", tr.source)
	}
	wishes, readOnly := m.wishesOf(tr), tr.readOnly()
	if readOnly && !tr.exists && tr.kind == alias.Directory && wishes == (claimExtension{}) && m.innerTrees(tr) == nil {
		if tr.archive = m.pack(tr.source); tr.archive != nil {
			if missing {
				m.note(first.key, "%s does not exist, so the service sees an empty directory", shown(tr.relative))
			}
			return
		}
		if version := m.version(tr.source); version != "" {
			tr.claim = suffixed(cmp.Or(plainLabel(tr.relative), alias.Copy), hashOf(tr.relative, version))
			m.claimTree(tr, first.key, alias.Copy, wishes)
			return
		}
		m.warn(first.key, "%s will not follow later edits: only a directory of up to 256 MiB and 20,000 entries does. "+
			"For one that changes, write its absolute path, or build it into the image", shown(tr.relative))
	}
	m.claimTree(tr, first.key, tr.kind, wishes)
	if !tr.exists {
		m.noteNewTree(first.key, tr, missing)
	}
	if !readOnly && tr.kind == alias.File {
		m.warnOfWAL(first.key, tr)
	}
}

func (m *mounting) wishesOf(tr *tree) (wishes claimExtension) {
	for _, u := range tr.users {
		if given := u.mount.wishes; given != (claimExtension{}) {
			if wishes = cmp.Or(wishes, given); wishes != given {
				m.refuse(u.mount.key, "the mounts of %s are one volume, and differ in x-rookery: set it once", tr.source)
			}
		}
	}
	return wishes
}

func (tr *tree) readOnly() bool {
	return len(tr.users) > 0 && !slices.ContainsFunc(tr.users, func(u user) bool { return !u.mount.ReadOnly })
}

func (m *mounting) noteNewTree(key string, tr *tree, missing bool) {
	what := "is copied once into the volume %s. The service uses that copy, and %[1]s is never changed"
	if m.follows(tr) {
		m.note(key, "%s is kept in the volume %s, with what the service writes to it. If it is only read, mount it with :ro",
			shown(tr.relative), tr.claim)
		return
	}
	if missing {
		what = "does not exist, and is not created: the service keeps its data in the volume %s"
	}
	m.note(key, "%s "+what+". If you use it too, write its absolute path", shown(tr.relative), tr.claim)
}

func (m *mounting) claimTree(tr *tree, key, kind string, wishes claimExtension) {
	if claim := m.addClaim(key, tr.claim, kind, tr.relative, wishes); claim != nil {
		claim.Annotations[volume.ImportAnnotation] = volume.ImportFirst
		named := slices.ContainsFunc(tr.users, func(u user) bool { return m.place(u.relative()) == m.place(tr.relative) })
		m.plan.Fills = append(m.plan.Fills, compose.Fill{
			Claim: tr.claim, Source: tr.source, Path: key, ReadOnly: tr.readOnly(), Unnamed: !named, Follows: m.follows(tr),
		})
	}
}

// shown is a relative path as a file has it.
func shown(relative string) string {
	if relative == "." || below(relative, "..", "/") {
		return relative
	}
	return "./" + relative
}

// innerTrees returns the claims that exist for sources in a directory.
func (m *mounting) innerTrees(outer *tree) (inner []*tree) {
	for _, tr := range m.trees {
		if tr.exists && tr.relative != outer.relative && m.contains(m.place(outer.relative), m.place(tr.relative)) {
			inner = append(inner, tr)
		}
	}
	return inner
}

func (m *mounting) mountRelative(u user) {
	if m.site.Folders.Mode == compose.LiveFolders {
		m.note(u.mount.key, "%s is not a live folder here: the service gets a copy", shown(u.relative()))
	}
	tr := m.treeWith(u)
	if tr == nil {
		m.mountFile(u)
		return
	}
	if bind := u.mount.Bind; bind != nil && bind.Propagation != "" && !strings.HasSuffix(bind.Propagation, "private") {
		m.warn(u.mount.key, "%s is in a volume, where propagation has no effect: write its absolute path", shown(u.relative()))
	}
	m.mountTree(u, tr, within(m.place(tr.relative), m.place(u.relative())))
}

// treeWith returns the tree of which a mount is a user; nil: there is none.
func (m *mounting) treeWith(u user) *tree {
	for _, tr := range m.trees {
		same := func(other user) bool { return other.service == u.service && other.mount.Target == u.mount.Target }
		if slices.ContainsFunc(tr.users, same) {
			return tr
		}
	}
	return nil
}

func (m *mounting) mountTree(u user, tr *tree, subPath string) {
	switch {
	case tr.archive != nil:
		m.mountArchive(u, path.Base(tr.source), tr.archive, subPath)
	case tr.kind == alias.File:
		m.attachClaim(u, "claim-"+tr.claim, tr.claim, compose.ClaimedFile)
	default:
		m.attachClaim(u, "claim-"+tr.claim, tr.claim, subPath)
	}
}

// mountNested mounts the older claims of sources within a mounted directory in their place, over its stale copy of them.
func (m *mounting) mountNested(all []user) {
	for _, u := range all {
		outer := m.treeWith(u)
		if outer == nil || outer.kind != alias.Directory {
			continue
		}
		for _, tr := range m.innerTrees(&tree{relative: u.relative()}) {
			inner := u
			inner.mount.Target = path.Join(u.mount.Target, within(m.place(u.relative()), m.place(tr.relative)))
			if !u.mounted(inner.mount.Target) {
				m.claimTree(tr, u.mount.key, tr.kind, claimExtension{})
				m.mountTree(inner, tr, "")
			}
		}
	}
}

// within returns the path from a directory to something in it.
func within(dir, name string) string { return strings.TrimPrefix(strings.TrimPrefix(name, dir), "/") }
