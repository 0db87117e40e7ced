package adminapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// BackupSchedule asks for the one in force.
func (c *Client) BackupSchedule(ctx context.Context) (s adminwire.BackupSchedule, err error) {
	err = c.call(ctx, http.MethodGet, "backup-schedule", &s)
	return s, err
}

// ChangeBackupSchedule tries a new destination from every peer, and changes nothing if that fails.
func (c *Client) ChangeBackupSchedule(ctx context.Context, change adminwire.BackupChange) (s adminwire.BackupSchedule, err error) {
	err = c.post(ctx, "backup-schedule", change, &s)
	return s, err
}

// ResetBackupSchedule deletes the site's schedule with its keys, and returns the one that is in force then.
func (c *Client) ResetBackupSchedule(ctx context.Context) (s adminwire.BackupSchedule, err error) {
	err = c.call(ctx, http.MethodDelete, "backup-schedule", &s)
	return s, err
}

// BackupKeys asks for those of the site's schedule.
func (c *Client) BackupKeys(ctx context.Context) (keys adminwire.BackupKeys, err error) {
	err = c.call(ctx, http.MethodGet, "backup-schedule/key", &keys)
	return keys, err
}
