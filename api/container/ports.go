package container

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/published"
)

// Port maps a published port, or a range of ports, to a container. Target is the first port on the container's side.
type Port struct {
	published.Port
	Target int
}

// Address is the one at which the port is published; 0.0.0.0 stands for all.
func (p Port) Address() netip.Addr { return cmp.Or(p.Addr, netip.IPv4Unspecified()) }

// Pairs yields each published number of the range with the container's port.
func (p Port) Pairs() iter.Seq2[int, int] {
	return func(yield func(public, private int) bool) {
		for i := range int(p.Last-p.First) + 1 {
			if !yield(int(p.First)+i, p.Target+i) {
				return
			}
		}
	}
}

// PortsOf returns the ports that a Service publishes. After an error it publishes none.
func PortsOf(service *v1.Service) (all []Port, _ error) {
	ports, err := published.Of(service)
	if err != nil {
		return nil, fmt.Errorf("read service/%s: %w", service.Name, err)
	}
	for i, port := range ports {
		all = append(all, Port{Port: port, Target: cmp.Or(service.Spec.Ports[i].TargetPort.IntValue(), int(port.First))})
	}
	return all, nil
}

// Ports are the published ports of workloads.
type Ports map[portOwner][]Port

type portOwner struct{ namespace, workload string }

// Add adds [PortsOf] a Service to those of its workload.
func (all Ports) Add(service *v1.Service) error {
	ports, err := PortsOf(service)
	owner := portOwner{service.Namespace, service.Labels[compose.ServiceLabel]}
	all[owner] = append(all[owner], ports...)
	return err
}

// Publish sets the container's ports, whatever its state is. The published ports of a pod belong to its first service,
// which owns the network.
func (c *Container) Publish(all Ports) {
	w := c.Workload
	if w == nil {
		return
	}
	ports := all[portOwner{w.Namespace, w.Name}]
	if w.Services[0].Service == c.Service {
		c.Ports = ports
	}
	var exposed map[string][]int
	if json.Unmarshal([]byte(w.Annotations[compose.ExposedAnnotation]), &exposed) != nil {
		return // it exposes none
	}
	c.Exposed = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(exposed[c.Spec.Name]))), func(number int) bool {
		return slices.ContainsFunc(c.Ports, func(p Port) bool {
			return p.Protocol == v1.ProtocolTCP && number >= p.Target && number <= p.Target+int(p.Last-p.First)
		})
	})
}
