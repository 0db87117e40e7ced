// Package volume holds the lasting data of pods. This package defines Rookery's PersistentVolumes, and the [Store] that
// keeps their files on a machine.
//
// The leader makes a PersistentVolume for a claim ([Provision]), and the peer that it belongs to ([Home]) keeps its files.
// volume/lifecycle is the state machine that decides, from a volume's record ([RecordOf]), when it is copied, moved or
// failed over. volume/copies carries that out on each peer, on the stores below volume/store. volume/journal adds
// synchronous replication. volume/operation runs work that interrupts a volume, such as a move or a restore.
//
// volume/files reads and writes a volume's files. volume/folders and volume/mounts put a volume on a path of the machine,
// with the file systems below volume/fuse. volume/nas mounts NFS and SMB shares.
//
// Start with volume/lifecycle, and docs/design/volumes.md.
package volume
