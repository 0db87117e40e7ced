package adminwire

// Outage is what would stop with some peers. Its texts are sentences with the cure; empty: nothing of that kind.
type Outage struct {
	// Quorum says that the peers which keep running would have none. Pauses: that pauses pods on them.
	Quorum string `json:"quorum,omitempty"`
	Pauses bool   `json:"pauses,omitempty"`
	// Stranded names the pods of these peers that no other one can run.
	Stranded string `json:"stranded,omitempty"`
	// Fenced names the pods of these peers that do not keep running without their daemon.
	Fenced string `json:"fenced,omitempty"`
}

// SwitchOff asks to take the votes of peers that are drained.
type SwitchOff struct {
	Peers []string `json:"peers"`
	// DryRun only asks whether the site could do without them. They need not be drained yet.
	DryRun bool `json:"dryRun,omitempty"`
}

// SwitchedOff is the answer to [SwitchOff]: the voters that are left.
type SwitchedOff struct {
	Voters []string `json:"voters"`
}
