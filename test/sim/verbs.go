package sim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/test/sim/internal/machine"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/promote"
)

// verb runs a command that changes something, and tells the story of it.
func (p *Peer) verb(what string, command func(context.Context, *Client) error) error {
	p.site.Tell("%s$ %s", p.Name, what)
	err := p.Do(command)
	if err != nil {
		p.site.Tell("    refused: %v", err)
	}
	return err
}

// Apply creates or changes the objects of a manifest. what names it in the story.
func (p *Peer) Apply(what, manifest string) error {
	return p.verb("apply "+what, func(ctx context.Context, c *Client) error { return c.Apply(ctx, manifest) })
}

// DeletePod deletes one with its grace period.
func (p *Peer) DeletePod(name string) error {
	return p.verb("delete pod "+name, func(ctx context.Context, c *Client) error {
		return c.Kube.CoreV1().Pods(namespace).Delete(ctx, name, metav1.DeleteOptions{})
	})
}

// Order gives the only container of a pod one of Docker's verbs. It does not wait for the pod's peer.
func (p *Peer) Order(verb podoptions.Verb, pod string) error {
	return p.verb(fmt.Sprintf("docker %s %s", verb, pod), func(ctx context.Context, c *Client) error {
		return peerhttp.At(c.Admin.Base, c.Admin.HTTP).Call(ctx, http.MethodPost, dockerwire.OrderPath(namespace, pod, verb), dockerwire.OrderRequest{}, nil)
	})
}

// DeleteCheckpoint deletes one.
func (p *Peer) DeleteCheckpoint(name string) error {
	return p.verb("delete checkpoint "+name, func(ctx context.Context, c *Client) error {
		return c.objects.Resource(checkpoint.Resource()).Namespace(namespace).Delete(ctx, name, metav1.DeleteOptions{})
	})
}

// Drain has the leader empty a peer. It does not wait for that.
func (p *Peer) Drain(name string) error {
	return p.verb("drain "+name, func(ctx context.Context, c *Client) error {
		return c.Post(ctx, "nodes/"+name+"/drain", struct{}{}, nil)
	})
}

// Uncordon lets a peer take pods again, which ends its drain.
func (p *Peer) Uncordon(name string) error {
	return p.verb("uncordon "+name, func(ctx context.Context, c *Client) error {
		patch := []byte(`{"spec":{"unschedulable":null}}`)
		_, err := c.Kube.CoreV1().Nodes().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
		return err
	})
}

// RemovePeer takes a peer out of the cluster.
func (p *Peer) RemovePeer(name string) error {
	return p.verb("peers remove "+name, func(ctx context.Context, c *Client) error { return c.Admin.RemovePeer(ctx, name) })
}

// Rebalance has the leader even out the peers. It does not wait for that.
func (p *Peer) Rebalance() error {
	return p.verb("rebalance", func(ctx context.Context, c *Client) error { return c.Post(ctx, "rebalance", struct{}{}, nil) })
}

// Move begins to move a claim's volume to a peer.
func (p *Peer) Move(claim, to string) error {
	return p.verb(fmt.Sprintf("volumes move %s %s", claim, to), func(ctx context.Context, c *Client) error {
		return c.Post(ctx, "namespaces/"+namespace+"/volumes/"+claim+"/move", map[string]string{"peer": to}, nil)
	})
}

// Promote has a claim go on from its newest copy. The user accepts the loss of what that lacks, which is nothing
// if a mirror is there.
func (p *Peer) Promote(claim string) error {
	if !slices.ContainsFunc(p.Mirrors(claim), func(mirror *Peer) bool { return mirror.Serves() && !mirror.has(unplugged, unlinked) }) {
		p.site.records.acceptLoss(claim)
	}
	return p.verb("volumes promote "+claim, func(ctx context.Context, c *Client) error {
		var plan promote.Plan
		route := "namespaces/" + namespace + "/volumes/" + claim + "/promote"
		if err := c.Post(ctx, route, map[string]bool{"dryRun": true}, &plan); err != nil {
			return err
		}
		if len(plan.Unpaused) > 0 {
			p.site.Tell("%s: the user ends the programs in %s, as the command asks", plan.Peer, plan.Unpaused)
			p.site.Peer(plan.Peer).folderLeft.Store(true)
		}
		return c.Post(ctx, route, struct{}{}, nil)
	})
}

// EndOperation cancels an operation that runs, and marks one that has ended as seen. verb is for the story.
func (p *Peer) EndOperation(id, verb string) error {
	return p.verb("operations "+verb+" "+id, func(ctx context.Context, c *Client) error {
		return c.call(ctx, http.MethodDelete, "storage/tasks/"+id+"?keep", nil, nil)
	})
}

// Discard deletes kept data.
func (p *Peer) Discard(id string) error {
	p.site.records.discard()
	return p.verb("volumes discard "+id, func(ctx context.Context, c *Client) error { return c.Admin.Discard(ctx, id) })
}

// Status is `rookery status`.
func (p *Peer) Status() (adminapi.Status, error) {
	return ask(p, func(ctx context.Context, c *Client) (adminapi.Status, error) { return c.Admin.Status(ctx) })
}

// CopyOf returns the peer that has the first copy of a claim's volume.
func (p *Peer) CopyOf(claim string) *Peer {
	all, err := ask(p, func(ctx context.Context, c *Client) ([]inventory.Volume, error) { return c.Admin.Volumes(ctx) })
	p.site.Must(err)
	i := slices.IndexFunc(all, func(v inventory.Volume) bool { return v.Claim == namespace+"/"+claim && len(v.Copies) > 0 })
	if i < 0 {
		p.site.Fatalf("there is no copy of a claim %q", claim)
	}
	return p.site.Peer(all[i].Copies[0].Peer)
}

// Pods are those of an application, as the peer knows them; for "", of all.
func (p *Peer) Pods(app string) ([]v1.Pod, error) {
	list, err := ask(p, func(ctx context.Context, c *Client) (*v1.PodList, error) {
		return c.Kube.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list.Items, func(pod v1.Pod) bool { return app != "" && pod.Labels["app"] != app }), nil
}

// Resolve asks the machine's DNS server for the addresses of a name.
func (p *Peer) Resolve(name string) (addrs []netip.Addr, _ error) {
	stack := p.port.Process()
	defer stack.End()
	conn, err := stack.Dial(context.Background(), net.Dialer{}, "udp", "127.0.0.1:53")
	if err != nil {
		return nil, err
	}
	answer, _, err := new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA), &dns.Conn{Conn: conn})
	if err != nil {
		return nil, err
	}
	for _, record := range answer.Answer {
		if a, is := record.(*dns.A); is {
			addrs = append(addrs, netip.MustParseAddr(a.A.String()))
		}
	}
	return addrs, nil
}

// Balances tells whether the machine's rules send connections of a Service to a pod.
func (p *Peer) Balances(pod v1.Pod) bool {
	addr, err := netip.ParseAddr(pod.Status.PodIP)
	return err == nil && p.machine.Balances(addr)
}

// Containers are those of an application that run on the machine now, whatever the API says.
func (p *Peer) Containers(app string) []*machine.Container {
	return slices.DeleteFunc(p.machine.Containers(), func(c *machine.Container) bool { return !strings.HasPrefix(c.Pod, app+"-") })
}

// Leader returns the peer that leads, once there is one.
func (s *Site) Leader() (leader *Peer) {
	s.Await(time.Minute, "a leader", func() error {
		for _, p := range s.Serving() {
			if status, err := p.Status(); err == nil && status.Quorum && status.Leader == p.Name {
				leader = p
				return nil
			}
		}
		return errors.New("no peer says that it leads")
	})
	return leader
}
