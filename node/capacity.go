package node

import (
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/node/eviction"
)

// capacity is what the machine has.
func capacity(cfg Config) v1.ResourceList {
	cpus, memory := cfg.System.Size()
	out := v1.ResourceList{
		v1.ResourceCPU:    quantity(int64(cpus), resource.DecimalSI),
		v1.ResourceMemory: quantity(memory, resource.BinarySI),
		v1.ResourcePods:   quantity(cfg.MaxPods, resource.DecimalSI),
	}
	if d, err := cfg.System.Space(cfg.Dir); err == nil {
		out[v1.ResourceEphemeralStorage] = quantity(d.Size, resource.BinarySI)
	}
	return out
}

func (r *registrar) memory() int64 { return r.total.Memory().Value() }

// capacity is what the machine has now. The devices of plugins are left out: a pod waits for those, and is not rejected.
func (r *registrar) capacity() v1.ResourceList {
	out := r.total.DeepCopy()
	for name, n := range r.cfg.Resources.Extended {
		out[name] = quantity(n, resource.DecimalSI)
	}
	for name, n := range r.devices.Present() {
		out[name] = quantity(n, resource.DecimalSI)
	}
	return out
}

// allocatable is what pods may ask for: what is neither reserved nor so little that pods
// would be evicted for it.
func (r *registrar) allocatable() v1.ResourceList {
	out := r.capacity()
	for name, all := range out {
		kept := r.cfg.Resources.Reserved[name]
		if of := thresholdOf(name); of != "" {
			for _, t := range r.thresholds {
				if t.Signal == of && t.Grace == 0 {
					kept.Add(quantity(t.StopsAt(all.Value()), resource.BinarySI))
				}
			}
		}
		if all.Sub(kept); all.Sign() < 0 {
			all = quantity(0, all.Format)
		}
		out[name] = all
	}
	return out
}

// thresholdOf is the signal of which a hard threshold takes from what pods may ask for.
func thresholdOf(name v1.ResourceName) eviction.Signal {
	switch name {
	case v1.ResourceMemory:
		return eviction.MemoryAvailable
	case v1.ResourceEphemeralStorage:
		return eviction.NodeFSAvailable
	}
	return ""
}

type facts struct {
	machineID, kernel, osImage string
}

func hostFacts() facts {
	line := func(path string) string { return strings.TrimSpace(string(hostFile(path))) }
	f := facts{
		machineID: line("/etc/machine-id"),
		kernel:    line("/proc/sys/kernel/osrelease"),
		osImage:   "Linux",
	}
	for l := range strings.Lines(string(hostFile("/etc/os-release", "/usr/lib/os-release"))) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(l), "PRETTY_NAME="); ok {
			f.osImage = strings.Trim(v, `"`)
		}
	}
	return f
}
