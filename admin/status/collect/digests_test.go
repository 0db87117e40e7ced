package collect

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/status/monitor"
)

type tenRevisions struct{ Store }

func (tenRevisions) Digest(at int64) (string, int64, error) {
	if at > 10 {
		return "", 0, errors.New("in the future")
	}
	return fmt.Sprint("sum", at), at, nil
}

func (tenRevisions) Revision() int64            { return 10 }
func (tenRevisions) Sync(context.Context) error { return nil }

func TestDiverged(t *testing.T) {
	all := New(Config{Store: tenRevisions{}}).diverged(t.Context(), map[string]monitor.Digest{
		"same": {Revision: 10, Sum: "sum10"}, "behind": {Revision: 7, Sum: "sum7"}, "ahead": {Revision: 11, Sum: "sum11"},
		"older": {}, "other": {Revision: 7, Sum: "else"},
	})
	if len(all) != 2 || all[0].ID != "peer/ahead/diverged" || all[1].ID != "peer/other/diverged" {
		t.Errorf("%+v", all)
	}
}
