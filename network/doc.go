// Package network gives each pod of this peer its interface and address, and carries packets between peers.
//
// Pods are routed, not bridged. Each has its own veth with a /32, so every packet passes the machine's IP layer, which
// translates Service addresses and drops forged source addresses. The kernel's state outlives the daemon, and the next
// start adopts it. Everything happens in the network namespace of the process. See docs/design/packets.md.
//
// network/overlay is the tunnel between peers, and network/routes keeps it in line with gossip. network/services balances
// Services and network/policy enforces NetworkPolicies, both through network/nft. network/announce answers for addresses
// on the LAN. network/ingress is the reverse proxy for Ingresses and the Gateway API, and
// network/ingress/acme gets its certificates.
//
// Start with [Network.Run], [Network.SetPeers] and [Network.Attach].
package network
