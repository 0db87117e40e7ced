package copies

import (
	"sync/atomic"
)

// Sending is a snapshot on its way from a volume's primary to another peer.
type Sending struct {
	Peer  string `json:"peer"`
	Bytes int64  `json:"bytes"` // that have been sent
	// Whole: it has all files of the volume, and is no difference from a snapshot that the peer has.
	Whole bool `json:"whole,omitempty"`
}

// sending counts the bytes that are written to it.
type sending struct {
	route
	whole bool
	bytes atomic.Int64
}

func (s *sending) Write(b []byte) (int, error) {
	s.bytes.Add(int64(len(b)))
	return len(b), nil
}

// sendings are those of this peer, by volume; nil: there are none.
func (s *sender) sendings() (all map[string][]Sending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.transfers {
		if one := t.sending.Load(); one != nil {
			if all == nil {
				all = map[string][]Sending{}
			}
			all[one.volume] = append(all[one.volume], Sending{Peer: one.peer, Bytes: one.bytes.Load(), Whole: one.whole})
		}
	}
	return all
}
