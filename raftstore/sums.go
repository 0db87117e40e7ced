package raftstore

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// A transaction in the log has a checksum, and so does a snapshot. Raft's own part of an entry, and its term and vote, get theirs here.
// Versions before this one neither write nor read them.

// sumBytes: a CRC-32C.
const sumBytes = 4

func sum(parts ...[]byte) []byte {
	table, crc := crc32.MakeTable(crc32.Castagnoli), uint32(0)
	for _, p := range parts {
		crc = crc32.Update(crc, table, p)
	}
	return binary.BigEndian.AppendUint32(nil, crc)
}

// sumOf is the checksum of a log entry.
func sumOf(l *raft.Log) []byte {
	head := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, l.Index), l.Term)
	return sum(append(head, byte(l.Type)), l.Data)
}

// summed returns log entries as they are written: with their checksums, where Raft leaves room for what others want to add.
func summed(logs []*raft.Log) []*raft.Log {
	entries := make([]raft.Log, len(logs)) // others have these, too
	out := make([]*raft.Log, len(logs))
	for i, l := range logs {
		entries[i] = *l
		entries[i].Extensions = sumOf(l)
		out[i] = &entries[i]
	}
	return out
}

// whole returns errChecksum if an entry is not what was written under that index. A record that has lost its end reads as one
// of a version without checksums, but its index and term, which come later, are gone too.
func whole(index uint64, l *raft.Log) error {
	if l.Index != index || l.Term == 0 || len(l.Extensions) > 0 && string(l.Extensions) != string(sumOf(l)) {
		return errChecksum
	}
	return nil
}

// sealed is a value with the checksum of itself and its key. mark comes between, to tell it from one without.
func sealed(key, value, mark []byte) []byte {
	return append(append(append([]byte(nil), value...), mark...), sum(key, value)...)
}

// unsealed returns the value that sealed got, or errChecksum.
func unsealed(key, value []byte, mark int) ([]byte, error) {
	end := len(value) - mark - sumBytes
	if string(sum(key, value[:end])) != string(value[end+mark:]) {
		return nil, errChecksum
	}
	return value[:end], nil
}
