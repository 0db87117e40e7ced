package podoptions

// Sandbox are options for the namespaces that a pod's containers share.
type Sandbox struct{}

// Process are options for how a container's process is started.
type Process struct{}
