package raftstore

import "github.com/hashicorp/raft"

// confirming tells [Config.Confirming] of a request that has come, if this peer's answer can confirm a leader.
func (c *Config) confirming(request any) {
	if req, is := request.(*raft.AppendEntriesRequest); is {
		c.Confirming(req.Term)
	}
}

// SetHeartbeatHandler implements [raft.Transport]. Heartbeats do not wait in line with other requests.
func (t raftTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	if handle == nil {
		t.NetworkTransport.SetHeartbeatHandler(nil)
		return
	}
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		t.rpcs.came(rpc.Command)
		handle(rpc)
	})
}
