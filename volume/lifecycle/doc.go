// Package lifecycle is the state machine of a volume's life. It decides who may write to a volume, what is copied
// where, and what may be deleted. It does no I/O and reads no clock: a [View] goes in, and [Action]s come out.
//
// Each peer calls [Plan] for what it has to do itself, and carries that out (packages copies and volume/store/ledger). The
// leader calls [Lead] for volumes whose primary is gone, and [Place] for who has copies (package controller). [Risks]
// says what a person has to know.
//
// A volume has one primary, the peer whose pods write to it. Each new primary begins an [Epoch] with a snapshot of an
// earlier one, so the [Position] of a snapshot tells whether the volume descends from it. docs/design/volumes.md has
// the argument; the tests of this package walk it through faults.
package lifecycle
