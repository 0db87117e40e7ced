// Package admin holds what an administrator uses to install, watch and back up a site.
//
// admin/machines installs and upgrades peers over SSH, admin/bundle does so from a signed file, and admin/check tests a
// machine first. admin/status turns facts into problems, admin/alert sends them, admin/history records usage, and
// admin/report packs a support file. admin/backup is the format of backups, and its subpackages take, schedule and
// restore them. admin/adminapi is the server and the client of the routes that these commands use, and admin/console is
// the web console.
//
// Start with admin/status.
package admin
