package checkpoint

// Observed is what the leader has seen of an update.
type Observed struct {
	// Started: a container of the new version has run. Served: a pod of it has been ready for a while.
	Started bool `json:"started,omitempty"`
	Served  bool `json:"served,omitempty"`
	// Jobs are those that came with the update. A restore stops their pods.
	Jobs []string `json:"jobs,omitempty"`
}
