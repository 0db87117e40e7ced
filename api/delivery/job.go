package delivery

import (
	"encoding/json"
	"time"
)

const (
	// JobRole is the argument with which the daemon starts the program.
	JobRole = "job"
	// JobUser is the user of Job.Kubeconfig.
	JobUser = "system:rookery-delivery"
	// JobFailed is the message of the log line whose attribute "err" says why there is no Result.
	JobFailed = "the run has failed"
)

// Job is what the daemon gives the program for one run, as JSON on its standard input.
type Job struct {
	// Namespace and Name are the Source's.
	Namespace, Name string
	// Kubeconfig is the program's own identity, with all files inline. It keeps the Source's records with it, and
	// impersonates the Source's ServiceAccount for all else.
	Kubeconfig []byte
	// Dir is a directory for this Source alone. It outlasts the run, and may be empty at any start.
	Dir string
	// Directory is set if the origin is one.
	Directory *DirectoryCopy `json:",omitempty"`
	// Memo is that of the last Result on this peer, or nil.
	Memo []byte `json:",omitempty"`
	// Errand, if set, is what the program does in place of following a Source: see package errand. Of the other fields,
	// only Dir is set then.
	Errand json.RawMessage `json:",omitempty"`
	// Offline leaves the machine's resolv.conf and hosts out of the jail.
	Offline bool `json:",omitempty"`
}

// DirectoryCopy is what the daemon has fetched of a peer's directory.
type DirectoryCopy struct {
	// Error is why there is no copy.
	Error string `json:",omitempty"`
	// Fingerprint changes with the files.
	Fingerprint string
	// Archive is a tar file of the directory with that fingerprint, by its path below Job.Dir.
	Archive string
}

// Result is what the program answers, as JSON on its standard output.
type Result struct {
	// Again is when the next run is due, unless the Source's spec or annotations change before.
	Again time.Duration
	// Memo saves the next run work. It is small, and stays in the daemon's memory, so that an idle site writes nothing.
	Memo []byte `json:",omitempty"`
	// Outcome is that of Job.Errand.
	Outcome json.RawMessage `json:",omitempty"`
}
