package contents

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Ledger is what a peer knows of the data in its pools.
type Ledger struct {
	Site, Peer string
	Notes      map[string]Note // by name
}

// Note is what a peer knows of the data under one name. It stays the same in a routine round.
type Note struct {
	Claim, Manifest string // as in [lifecycle.About]
	Kept            string // the reason; "": it is not kept
	// Files and Pool only show that a table is due: what it says of them is read from the disk.
	Files bool
	Pool  string
}

// Describe completes a volume of which Name, Local, Files and Withdrawn are known. What the ledger does not know stays
// as it was before, because for the data of a lost cluster that is all that is left. The zero Ledger knows nothing.
func (l Ledger) Describe(found, before Volume, now time.Time) Volume {
	note, v := l.Notes[found.Name], before
	if note.Manifest != "" || note.Claim != "" && note.Claim != before.Namespace+"/"+before.Claim {
		v = ofClaim(note.Claim, note.Manifest)
		v.Site = cmp.Or(l.Site, before.Site)
	}
	v.Name, v.Local, v.Files, v.Reason, v.Since = found.Name, found.Local, found.Files, note.Kept, before.Since
	if v.Withdrawn = found.Withdrawn; note.Claim == "" {
		v.Reason = cmp.Or(before.Reason, note.Kept)
	}
	if v.Role = v.role(); v.Role != before.Role {
		v.Since = now
	}
	return v
}

func (v Volume) role() Role {
	switch {
	case strings.HasPrefix(v.Name, volume.ContentPrefix):
		return Snapshot
	case v.Reason != "" || strings.HasPrefix(v.Name, "kept-"):
		return Kept
	case v.Files:
		return Primary
	}
	return Copy
}

// ofClaim reads the names of a claim, which is NAMESPACE/NAME.
func ofClaim(key, manifest string) Volume {
	var claim v1.PersistentVolumeClaim
	if json.Unmarshal([]byte(manifest), &claim) != nil { // an earlier version has kept none
		claim = v1.PersistentVolumeClaim{}
	}
	claim.Namespace, claim.Name, _ = strings.Cut(key, "/")
	names, status := alias.Of(&claim), folder.StatusOf(&claim)
	v := Volume{Namespace: claim.Namespace, Claim: claim.Name, Source: names.Source, Path: names.Folder, File: names.File}
	if v.Source != "" {
		v.Project = v.Namespace
	}
	if v.Path != "" {
		v.FolderPeer, v.Released = status.Peer, status.State == folder.Released || status.State == folder.Importing
	}
	return v
}

// Orphaned tells whether a volume is of another cluster, or of one that has forgotten it.
func (v Volume) Orphaned() bool { return v.Reason == lifecycle.Orphaned }

// Alias is what its user calls a volume, such as photos/./library; without a claim, its name in the store.
func (v Volume) Alias() string {
	if v.Claim == "" {
		return v.Name
	}
	return v.Namespace + "/" + cmp.Or(v.Source, v.Claim)
}

// Kind is the role, with the reason of kept data.
func (v Volume) Kind() string {
	if v.Withdrawn {
		return "half released"
	} else if v.Role == Kept && v.Reason != "" {
		return "kept (" + v.Reason + ")"
	}
	return string(v.Role)
}

// Folder says where the volume's live folder is; "": it has none.
func (v Volume) Folder() string {
	if v.Path == "" {
		return ""
	}
	return v.FolderPeer + ":" + v.Path
}

// String is one printable line, such as "photos/./library: primary, folder h1:/srv/photos/library".
func (v Volume) String() string {
	text := v.Alias() + ": " + v.Kind()
	if v.Path != "" {
		text += ", folder " + v.Folder()
	}
	return printable.Line(text)
}
