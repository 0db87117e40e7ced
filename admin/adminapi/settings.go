package adminapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

type (
	Settings       = adminwire.Settings       // are the same on every peer
	SettingsChange = adminwire.SettingsChange // sets and unsets some
)

// Settings asks for the site's settings. It needs no quorum.
func (c *Client) Settings(ctx context.Context) (s Settings, err error) {
	err = c.call(ctx, http.MethodGet, "settings", &s)
	return s, err
}

// ChangeSettings stores a change if every running peer accepts it. It returns before they have applied it.
func (c *Client) ChangeSettings(ctx context.Context, change SettingsChange) (s Settings, err error) {
	err = c.post(ctx, "settings", change, &s)
	return s, err
}
