package deploy

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// exposeFolders notes the live folders and those of their parts that services write, whose links outlast the claims.
func (u *upgrade) exposeFolders() error {
	folders := u.survey.Site.Folders
	for _, s := range binds.Sources(u.model, translate.OfMachine) {
		f := folders.Sources[s.Key]
		if folders.Here && f.Path != "" && f.Stays == "" && !f.File && (s.Written || f.Sub == "") {
			if err := exposed.Note(u.client.DataDir, path.Join(f.Path, f.Sub)); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkRegistered fails unless root has given a claim a folder on this machine. The claim's own word may be a tenant's.
func (u *upgrade) checkRegistered(ctx context.Context, claim string) error {
	entries, err := u.client.machine().List(ctx)
	if err != nil {
		return fmt.Errorf("list this machine's live folders: %w", err)
	} else if !slices.ContainsFunc(entries, func(e folder.Entry) bool { return e.Namespace == u.Namespace }) {
		return fmt.Errorf("the claim %s names a live folder that this peer does not have: remove that with "+
			"`rookery -n %s annotate pvc %[1]s %[3]s-`", claim, u.Namespace, folder.StatusAnnotation)
	}
	return nil
}
