package podoptions

// Lifecycle are options for a container's health check and restarts.
type Lifecycle struct{}
