package deploy

import (
	"path"

	"github.com/rundigitalplatform/rookery/compose/internal/binds"
	"github.com/rundigitalplatform/rookery/compose/translate"
	"github.com/rundigitalplatform/rookery/internal/exposed"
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
