package cluster

import (
	"errors"
	"fmt"

	"github.com/blang/semver/v4"
)

// OldestVersion is the oldest release that works in one cluster with this program. The stored data of older releases
// still opens.
const OldestVersion = "0.5.0"

// Forms is the number by which 0.5.0 decides that a peer reads all that the cluster stores. This program announces it
// in its record and when it joins, and does not read it.
const Forms = 7

// ErrOlder reports a peer whose version is older than [OldestVersion].
var ErrOlder = errors.New("the versions are too far apart")

// CheckVersion returns an [ErrOlder] that says how to upgrade if a peer's version is older than [OldestVersion].
// A build without a version number passes.
func CheckVersion(peer, version string) error {
	if v, err := semver.Parse(version); err != nil || v.GE(semver.MustParse(OldestVersion)) {
		return nil
	}
	return fmt.Errorf("%w: %s runs Rookery %s, and this version needs %s or newer beside it. Upgrade all peers to %[4]s "+
		"first, or stop all of them before you start this version on any", ErrOlder, peer, version, OldestVersion)
}
