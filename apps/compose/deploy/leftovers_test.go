package deploy

import (
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
)

func TestClaimsThatAreLeftBehind(t *testing.T) {
	here := t.TempDir()
	claim := &v1.PersistentVolumeClaim{}
	claim.Annotations = map[string]string{alias.SourceAnnotation: "data"}
	for name, c := range map[string]struct {
		was                string
		now                compose.Folder
		former, superseded bool // as the project's own claim, and as another's
	}{
		"the same folder":     {here, compose.Folder{Top: "data", Path: here}, false, true},
		"a renamed directory": {here + "/gone", compose.Folder{Top: "data", Path: here}, false, true},
		"another folder":      {t.TempDir(), compose.Folder{Top: "data", Path: here}, false, false},
		"local":               {here, compose.Folder{Stays: "local", Path: here}, true, true},
		"borrowed":            {here, compose.Folder{Borrowed: "a/b", Path: here}, false, false},
		"no longer mounted":   {here, compose.Folder{}, true, false},
	} {
		folder.Status{Peer: "a", Path: c.was, State: folder.Released}.Set(claim)
		site := compose.Site{Claims: map[string]*v1.PersistentVolumeClaim{"data": claim}}
		site.Folders = compose.Folders{Peer: "a", Sources: map[string]compose.Folder{"data": c.now}}
		if former, superseded := len(formerFolders(site)) > 0, isSuperseded(claim, site.Folders); former != c.former || superseded != c.superseded {
			t.Errorf("%s: former %v, superseded %v", name, former, superseded)
		}
	}
}
