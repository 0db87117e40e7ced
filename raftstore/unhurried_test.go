package raftstore

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestASnapshotEndsOnlyWhenItStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		const parts = 100
		go func() {
			for i := 0; i < parts; i++ {
				time.Sleep(time.Duration(min(i, 32)) * time.Second / 4) // down to a sixteenth of slowest
				_, _ = far.Read(make([]byte, slowest/2))                // the writer has the error too
			}
		}()
		conn, sent := &unhurried{Conn: near}, -1
		for err := conn.SetDeadline(time.Now().Add(rpcTimeout)); err == nil; sent++ {
			_, err = conn.Write(make([]byte, slowest/2))
		}
		if sent != parts {
			t.Errorf("%d of %d parts were sent", sent, parts)
		}
	})
}
