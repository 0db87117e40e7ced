package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// maxRecord bounds a witness's record, in bytes: ten times what it has.
const maxRecord = 4 << 10

// Permit is [raftstore.Config.Permit] for connections of a [Port]: a witness may update its own record and nothing else,
// and a key without a record may write nothing. Only the leader asks, and it has all records.
func (r *Registry) Permit(from net.Conn, txn raftstore.Txn) error {
	conn, ok := from.(*peerConn)
	if !ok {
		return errors.New("the sender is no peer")
	}
	kv, _ := r.store.Get(PeersPrefix + conn.name)
	return permit(conn.name, conn.fingerprint, kv, txn)
}

// permit judges a transaction of the peer with that name and key. record is the one of that name; nil: there is none.
func permit(name, fingerprint string, record *raftstore.KV, txn raftstore.Txn) error {
	if len(txn) == 1 && txn[0].Kind == raftstore.Check { // it writes nothing: so a peer that fetches the state learns its end
		return nil
	}
	if record == nil {
		return fmt.Errorf("%s: %w", name, ErrNoPeer)
	}
	sender, err := decodePeer(record)
	switch {
	case err != nil:
		return err
	case sender.Fingerprint != fingerprint:
		return fmt.Errorf("the peer %s has another key", name)
	case !sender.Witness:
		return nil
	case len(txn) != 1 || txn[0].Key != record.Key || txn[0].Kind != raftstore.Put:
		return fmt.Errorf("%s is a witness: it may write only its own record", name)
	}
	// The condition keeps it from undoing a change that is on its way, such as its removal.
	op, next := txn[0], Peer{}
	if op.If <= 0 || op.If > record.ModRevision || op.TTL != 0 || len(op.Value) > maxRecord || json.Unmarshal(op.Value, &next) != nil {
		return fmt.Errorf("%s is a witness: this is no update of its record", name)
	}
	if !next.Witness || next.Name != sender.Name || next.Fingerprint != sender.Fingerprint || next.PodCIDR != sender.PodCIDR ||
		next.Removing != sender.Removing || next.Power != sender.Power || !next.Joined.Equal(sender.Joined) {
		return fmt.Errorf("%s is a witness: it cannot change its role, its key or its membership", name)
	}
	return nil
}
