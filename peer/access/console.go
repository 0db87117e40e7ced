package access

// consoleRoutes are answered through package peer/caller. docs/reference/console-api.md says which right each needs.
func consoleRoutes() []route {
	return []route{
		// What administrators see of the cluster, for one namespace.

		// Updates.

		// Compose projects.

		// Volumes and backups.

		// Machines, Sources and alerts.
	}
}
