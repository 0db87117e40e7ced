package usage

// cadvisor is what dashboards read of a kubelet's /metrics/cadvisor, with the names and
// labels of cAdvisor: the machine has the id "/" and no other label, a pod's network that of
// its sandbox and no container.
func (s *Sample) cadvisor() *Exposition {
	t := &Exposition{}
	// machine has its value too, of what is known of it.
	containers := func(name, help, kind string, of func(Container) float64, machine ...float64) {
		t.Metric(name, help, kind, func(add func(float64, ...string)) {
			for _, p := range s.Pods {
				for _, c := range p.Containers {
					add(of(c), "container", c.Name, "id", "/libpod-"+c.ID, "image", c.Image, "name", c.ID, "namespace", p.Namespace, "pod", p.Name)
				}
			}
			for _, value := range machine {
				add(value, "container", "", "id", "/", "image", "", "name", "", "namespace", "", "pod", "")
			}
		})
	}
	network := func(name, help string, of func(Interface) uint64) {
		t.Metric(name, help, "counter", func(add func(float64, ...string)) {
			for _, p := range s.Pods {
				for _, i := range p.Network {
					add(float64(of(i)), "container", "", "id", "/libpod_pod_"+p.Sandbox, "image", "podman-pause", "interface", i.Name, "name", p.Sandbox, "namespace", p.Namespace, "pod", p.Name)
				}
			}
			for _, i := range s.Network {
				add(float64(of(i)), "container", "", "id", "/", "image", "", "interface", i.Name, "name", "", "namespace", "", "pod", "")
			}
		})
	}
	containers("container_cpu_usage_seconds_total", "Cumulative cpu time consumed in seconds", "counter", func(c Container) float64 { return c.CPU.Seconds() }, s.Node.CPU.Seconds())
	containers("container_cpu_cfs_periods_total", "Periods in which a CPU limit applied", "counter", func(c Container) float64 { return float64(c.Periods) })
	containers("container_cpu_cfs_throttled_periods_total", "Periods in which a CPU limit was reached", "counter", func(c Container) float64 { return float64(c.Throttled) })
	containers("container_memory_working_set_bytes", "Current working set in bytes", "gauge", func(c Container) float64 { return float64(c.Memory) }, float64(s.Node.Memory))
	containers("container_memory_usage_bytes", "Current memory usage in bytes, with all cached files", "gauge", func(c Container) float64 { return float64(c.MemoryTotal) })
	containers("container_memory_rss", "Memory in bytes that belongs to no file", "gauge", func(c Container) float64 { return float64(c.Anonymous) })
	containers("container_memory_cache", "Memory in bytes that files take", "gauge", func(c Container) float64 { return float64(c.Cached) })
	containers("container_processes", "Processes and threads in the container", "gauge", func(c Container) float64 { return float64(c.Processes) })
	containers("container_start_time_seconds", "Start of the container since the unix epoch in seconds", "gauge", func(c Container) float64 { return float64(c.Started.Unix()) })
	containers("container_last_seen", "When the container was last seen, since the unix epoch in seconds", "gauge", func(c Container) float64 { return float64(c.At.Unix()) })
	network("container_network_receive_bytes_total", "Cumulative bytes received", func(i Interface) uint64 { return i.RxBytes })
	network("container_network_receive_errors_total", "Cumulative errors while receiving", func(i Interface) uint64 { return i.RxErrors })
	network("container_network_transmit_bytes_total", "Cumulative bytes sent", func(i Interface) uint64 { return i.TxBytes })
	network("container_network_transmit_errors_total", "Cumulative errors while sending", func(i Interface) uint64 { return i.TxErrors })
	t.Metric("machine_cpu_cores", "Number of logical CPU cores", "gauge", func(add func(float64, ...string)) { add(float64(s.Cores)) })
	t.Metric("machine_memory_bytes", "Memory of the machine in bytes", "gauge", func(add func(float64, ...string)) { add(float64(s.Memory)) })
	return t
}
