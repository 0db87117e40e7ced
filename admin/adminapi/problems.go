package adminapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// ProblemHistory asks for the problems of the last weeks, the oldest first.
func (c *Client) ProblemHistory(ctx context.Context) (all []adminwire.Problem, err error) {
	err = c.call(ctx, http.MethodGet, "problems/history", &all)
	return all, err
}
