package adminapi

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

type (
	BackupSchedule = adminwire.BackupSchedule // how the site is backed up
	BackupChange   = adminwire.BackupChange   // sets the site's schedule
	BackupKeys     = adminwire.BackupKeys     // open the site's backups
)

// BackupSchedule asks for the one in force.
func (c *Client) BackupSchedule(ctx context.Context) (s BackupSchedule, err error) {
	err = c.call(ctx, http.MethodGet, "backup-schedule", &s)
	return s, err
}

// ChangeBackupSchedule tries a new destination from every peer, and changes nothing if that fails.
func (c *Client) ChangeBackupSchedule(ctx context.Context, change BackupChange) (s BackupSchedule, err error) {
	err = c.post(ctx, "backup-schedule", change, &s)
	return s, err
}

// ResetBackupSchedule deletes the site's schedule with its keys, and returns the one that is in force then.
func (c *Client) ResetBackupSchedule(ctx context.Context) (s BackupSchedule, err error) {
	err = c.call(ctx, http.MethodDelete, "backup-schedule", &s)
	return s, err
}

// BackupKeys asks for those of the site's schedule.
func (c *Client) BackupKeys(ctx context.Context) (keys BackupKeys, err error) {
	err = c.call(ctx, http.MethodGet, "backup-schedule/key", &keys)
	return keys, err
}
