package restore

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/incomplete"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Index is what can be asked of a backup. It proves nothing: [File.Read] finds out whether that can be restored.
type Index struct {
	Namespaces []string `json:"namespaces"`
	// Claims are those whose files were to be saved and are not known to be missing, as NAMESPACE/NAME.
	Claims []string `json:"claims"`
	// Unsettled are those of them that were in an update or a restore when the backup began.
	Unsettled []string `json:"unsettled,omitempty"`
	// Series is [backup.Info.Series].
	Series string `json:"series,omitempty"`
}

// Index reads the backup up to the end of its state, so the size of its volumes does not matter.
func (f File) Index(ctx context.Context) (Index, error) {
	index := Index{Namespaces: []string{}, Claims: []string{}}
	file, err := f.open(ctx)
	if err != nil {
		return index, err
	}
	defer file.Close()
	budget, err := newBudget(file)
	if err != nil {
		return index, err
	}
	var missing []string
	if _, name := blobstore.Split(f.Address); f.Store != nil {
		if missing, err = incomplete.Missing(ctx, f.Store, name); err != nil {
			return index, err
		}
	}
	_, err = backup.Scan(budget, f.Key, backup.Visitor{
		Info: func(info backup.Info) {
			index.Series = info.Series
			for _, v := range info.Volumes {
				if v.Lacks != "" || slices.Contains(missing, v.Name) {
					continue
				}
				if index.Claims = append(index.Claims, v.Claim); v.Unsettled != "" {
					index.Unsettled = append(index.Unsettled, v.Claim)
				}
			}
		},
		State: func(state io.Reader) error {
			if err := raftstore.WalkExport(state, index.noting(budget)); err != nil {
				return err
			}
			return errEnough
		},
	})
	if !errors.Is(err, errEnough) {
		return index, err
	}
	slices.Sort(index.Namespaces)
	slices.Sort(index.Claims)
	return index, nil
}

// noting returns the function that adds a key of the state, if that is a namespace.
func (i *Index) noting(budget *budget) func(*raftstore.KV) error {
	return func(kv *raftstore.KV) error {
		name, ok := strings.CutPrefix(kv.Key, namespacesPrefix)
		if !ok {
			return nil
		}
		i.Namespaces = append(i.Namespaces, name)
		return budget.keep(len(kv.Key))
	}
}
