package adminapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// Settings returns the site's settings. It works even when the cluster has lost quorum.
func (c *Client) Settings(ctx context.Context) (s adminwire.Settings, err error) {
	err = c.call(ctx, http.MethodGet, "settings", &s)
	return s, err
}

// ChangeSettings stores a change if every running peer accepts it. It returns before they have applied it.
func (c *Client) ChangeSettings(ctx context.Context, change adminwire.SettingsChange) (s adminwire.Settings, err error) {
	err = c.post(ctx, "settings", change, &s)
	return s, err
}
