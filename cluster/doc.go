// Package cluster knows which peers belong to the cluster, and which of them are alive. It does not decide what becomes
// of a dead peer's pods: other packages subscribe to [Members] and read the records.
//
// [Registry] keeps the peers' records in the store, and [Tokens] the join tokens. [Join] and [JoinHandler] are the two
// ends of a join. [Port] is the one TLS port for peers and users, and [Members] is gossip.
//
// cluster/identity has a peer's keys and certificates, which cluster/rotation and cluster/gossipkey replace.
// cluster/voters chooses Raft's voters. cluster/keyring encrypts Secrets, and cluster/siteconfig stores the settings that
// all peers share.
//
// Start with members.go and registry.go.
package cluster
