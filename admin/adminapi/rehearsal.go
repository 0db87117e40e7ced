package adminapi

import (
	"context"
	"net/http"
	"strconv"
	"time"
)

// Rehearsal says that a cluster is a copy of the site, which was restored for practice.
type Rehearsal struct {
	Made time.Time `json:"made,omitzero"` // the time of its backup; zero: it is not known
}

// PromoteRehearsal makes a rehearsal the site, unless the site still answers and abandon is false. It returns before
// the daemon has restarted for that; then [Status] has no Rehearsal.
func (c *Client) PromoteRehearsal(ctx context.Context, abandon bool) error {
	return c.call(ctx, http.MethodDelete, "rehearsal?abandon="+strconv.FormatBool(abandon), nil)
}
