package podoptions

// Resolver are options for how a pod resolves names.
type Resolver struct{}
