// Package configs has the files that a peer is installed with: the systemd unit, its drop-ins and the default
// configuration. configs/packages builds the packages, and configs/samples has the application of `make up`.
//
// Start with rookery.yaml and rookery.service.
package configs

import (
	_ "embed"
	"time"
)

// Unit is the service of systemd, for a program in /usr/local/bin.
//
//go:embed rookery.service
var Unit string

// PodmanLog is a drop-in for podman.service that keeps an idle peer out of the journal, and the service small.
//
//go:embed podman-log.conf
var PodmanLog string

// Logind is a drop-in for logind.conf that delays a shutdown until the pods have stopped.
//
//go:embed logind.conf
var Logind string

// The time limits of a shutdown.
const (
	// MaxGrace limits the grace period of a pod when its machine stops.
	MaxGrace = 2 * time.Minute
	// ShutdownDelay is InhibitDelayMaxSec in [Logind]. It is enough to stop all pods and to flush the volumes once.
	ShutdownDelay = 3 * time.Minute
	// StopTimeout is TimeoutStopSec in [Unit]. It adds a second flush and the daemon's exit.
	StopTimeout = ShutdownDelay + 20*time.Second
)
