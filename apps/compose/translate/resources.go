package translate

import (
	"cmp"
	"math"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	// defaultCPUPeriod is the kernel's, in microseconds.
	defaultCPUPeriod = 100_000
	// leastMemoryLimit is Docker's. Less is nearly always a number that lacks its unit.
	leastMemoryLimit = 6 << 20
)

// setResources sets the container's limits and requests of CPU, memory and extended resources.
func (t *translation) setResources(s *service) {
	limits := *cmp.Or(s.deployment().Resources.Limits, &types.Resource{})
	reserved := *cmp.Or(s.deployment().Resources.Reservations, &types.Resource{})
	cpus := float64(cmp.Or(float32(limits.NanoCPUs), s.CPUS))
	if s.CPUQuota > 0 && cpus > 0 {
		t.refuse(s.key("cpu_quota"), "cpus limits the service already: remove one of the two")
	} else if s.CPUQuota > 0 {
		cpus = float64(s.CPUQuota) / float64(cmp.Or(s.CPUPeriod, defaultCPUPeriod))
	} else if s.CPUPeriod != 0 {
		t.warn(s.key("cpu_period"), "it has no effect without cpu_quota")
	}
	memory, memoryKey := limits.MemoryBytes, "deploy.resources.limits.memory"
	if memory == 0 {
		memory, memoryKey = s.MemLimit, "mem_limit"
	}
	if memory > 0 && memory < leastMemoryLimit {
		t.refuse(s.key(memoryKey), "%d bytes are less than the 6 MiB that a container needs: add a unit, as in 512m", memory)
	}
	request, requestKey := reserved.MemoryBytes, "deploy.resources.reservations.memory"
	if request == 0 {
		request, requestKey = s.MemReservation, "mem_reservation"
	}
	t.bound(s, v1.ResourceCPU, cpuQuantity(cpus), cpuQuantity(float64(reserved.NanoCPUs)), "deploy.resources.reservations.cpus")
	t.bound(s, v1.ResourceMemory, byteQuantity(memory), byteQuantity(request), requestKey)
	for _, generic := range reserved.GenericResources {
		t.reserveGeneric(s, *cmp.Or(generic.DiscreteResourceSpec, &types.DiscreteGenericResource{}))
	}
}

// bound sets the limit and the request of a resource; zero is none. A limit alone gets a request of zero, because
// Kubernetes would reserve the limit, and Docker reserves nothing.
func (t *translation) bound(s *service, name v1.ResourceName, limit, request resource.Quantity, requestKey string) {
	if limit.IsZero() && request.IsZero() {
		return
	}
	resources := &s.container.Resources
	resources.Requests = withResource(resources.Requests, name, request)
	if !limit.IsZero() {
		resources.Limits = withResource(resources.Limits, name, limit)
		if request.Cmp(limit) > 0 {
			t.refuse(s.key(requestKey), "%s is more than the limit of %s: lower it, or raise the limit", &request, &limit)
		}
	}
}

func (t *translation) reserveGeneric(s *service, generic types.DiscreteGenericResource) {
	const key = "deploy.resources.reservations.generic_resources"
	qualified := len(validation.IsQualifiedName(v1.DefaultResourceRequestsPrefix+generic.Kind)) == 0
	if !qualified || !strings.Contains(generic.Kind, "/") || strings.Contains(generic.Kind, v1.ResourceDefaultNamespacePrefix) {
		t.refuse(s.key(key), "%q is not an extended resource: name one that a peer advertises, such as example.com/tuner. "+
			"For a GPU, use gpus or devices", generic.Kind)
		return
	}
	count := *resource.NewQuantity(max(generic.Value, 0), resource.DecimalSI)
	t.bound(s, v1.ResourceName(generic.Kind), count, count, key)
}

func withResource(list v1.ResourceList, name v1.ResourceName, quantity resource.Quantity) v1.ResourceList {
	if list == nil {
		list = v1.ResourceList{}
	}
	list[name] = quantity
	return list
}

// cpuQuantity is zero for a number that is not positive, which means no bound.
func cpuQuantity(cpus float64) resource.Quantity {
	if !(cpus > 0) {
		return *resource.NewMilliQuantity(0, resource.DecimalSI)
	}
	return *resource.NewMilliQuantity(int64(min(max(math.Round(cpus*1000), 1), math.MaxInt32)), resource.DecimalSI)
}

func byteQuantity(bytes types.UnitBytes) resource.Quantity {
	return *resource.NewQuantity(max(int64(bytes), 0), resource.BinarySI)
}
