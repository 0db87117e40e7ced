package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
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
	if !Newer(OldestVersion, version) {
		return nil
	}
	return fmt.Errorf("%w: %s runs Rookery %s, and this version needs %s or newer beside it. Upgrade all peers to %[4]s "+
		"first, or stop all of them before you start this version on any", ErrOlder, peer, version, OldestVersion)
}

// Newer reports whether version a of rookery is later than b, in the order of its packages:
// 0.2.0, 0.2.0+412.1a2b3c4, 0.2.0+413.5d6e7f8, 0.3.0. A version of another form is neither newer nor older than any.
func Newer(a, b string) bool {
	x, y := versionNumbers(a), versionNumbers(b)
	return x != nil && y != nil && slices.Compare(x, y) > 0
}

func versionNumbers(version string) (numbers []int) {
	match := regexp.MustCompile(`^v?(\d{1,9})\.(\d{1,9})\.(\d{1,9})(?:\+(\d{1,9})\.[\w.]+)?$`).FindStringSubmatch(version)
	if match == nil {
		return nil
	}
	for _, digits := range match[1:] {
		n, _ := strconv.Atoi(digits) // a release has no number of commits, which counts as 0
		numbers = append(numbers, n)
	}
	return numbers
}
