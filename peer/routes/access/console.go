package access

// consoleRoutes are answered through package peer/routes/caller. docs/reference/console-api.md says which right each needs.
func consoleRoutes() []route {
	return []route{
		// What administrators see of the cluster, for one namespace.
		{"GET " + inNamespace + "problems", users, quiet},
		{"GET " + inNamespace + "problems/history", users, quiet},
		{"GET " + inNamespace + "usage", users, quiet},
		{"GET " + inNamespace + "crashes", users, audited}, // the last lines of logs
		{"GET " + inNamespace + "volumes", users, quiet},

		// Updates.
		{"GET " + inNamespace + "deployments/{name}/update", users, quiet},
		{"POST " + inNamespace + "deployments/{name}/{verb}", users, audited},
		{"POST " + inNamespace + "deployments/{name}/undo", users, audited},
		{"POST " + inNamespace + "statefulsets/{name}/undo", users, audited},
		{"POST " + inNamespace + "daemonsets/{name}/undo", users, audited},

		// Compose projects.
		{"GET " + inNamespace + "compose/services", users, quiet},
		{"POST " + inNamespace + "compose/{verb}", users, audited},
		{"POST " + inNamespace + "sources", users, audited},
		{"GET " + inNamespace + "stopped/{peer}/{uid}/{container}", users, quiet},
		{"GET " + inNamespace + "stopped/{peer}/{uid}/{container}/log", users, audited},

		// Volumes and backups.
		{"POST " + inNamespace + "volumes/{claim}/move", users, audited},
		{"POST " + inNamespace + "volumes/{claim}/promote", users, audited},
		{inNamespace + "files/{name}", users, audited},
		{"GET " + inNamespace + "kept", users, quiet},
		{"GET " + inNamespace + "restore-points", users, quiet},
		{"POST " + inNamespace + "restore", users, audited},
		{"GET " + v1 + "restore-points", admins, quiet},
		{"POST " + v1 + "kept/{id}/restore", admins, audited},
		{"GET " + v1 + "backups", admins, quiet},
		{"POST " + v1 + "backups", admins, audited},
		{"GET " + v1 + "backups/{name}", admins, audited},
		{"GET " + v1 + "backups/{name}/file", admins, audited},
		{"POST " + v1 + "backups/{name}/restore", admins, audited},
		{"GET " + v1 + "backup-schedule", admins, quiet},
		{"POST " + v1 + "backup-schedule", admins, audited},
		{"DELETE " + v1 + "backup-schedule", admins, audited},
		{"GET " + v1 + "backup-schedule/key", admins, audited},
		{"GET " + v1 + "storage/tasks", users, quiet},
		{"DELETE " + v1 + "storage/tasks/{id}", users, audited},

		// Machines, Sources and alerts.
		{"GET " + v1 + "nodes/{name}/drain", users, quiet},
		{"POST " + v1 + "nodes/{name}/drain", users, audited},
		{"GET " + v1 + "rebalance", users, quiet},
		{"POST " + v1 + "rebalance", users, audited},
		{"DELETE " + v1 + "rebalance/{id}", users, audited},
		{"GET " + v1 + "peers/{name}/removal", admins, quiet},
		{"GET " + v1 + "outage", admins, quiet},
		{"POST " + v1 + "outage", admins, audited}, // by `rookery down`
		{"POST " + v1 + "off", admins, audited},
		{"GET " + v1 + "settings", admins, quiet}, // without their secrets
		{"POST " + v1 + "settings", admins, audited},
		{"POST " + inNamespace + "sources/{name}/undo", users, audited},
		{"DELETE " + inNamespace + "sources/{name}", users, audited},
	}
}
