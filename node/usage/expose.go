package usage

// resources is what a kubelet's /metrics/resource has.
func (s *Sample) resources() *Exposition {
	t := &Exposition{}
	containers := func(name, help, kind string, of func(Container) float64) {
		t.Metric(name, help, kind, func(add func(float64, ...string)) {
			for _, p := range s.Pods {
				for _, c := range p.Containers {
					add(of(c), "container", c.Name, "namespace", p.Namespace, "pod", p.Name)
				}
			}
		})
	}
	pods := func(name, help, kind string, of func(Container) float64) {
		t.Metric(name, help, kind, func(add func(float64, ...string)) {
			for _, p := range s.Pods {
				sum := 0.0
				for _, c := range p.Containers {
					sum += of(c)
				}
				add(sum, "namespace", p.Namespace, "pod", p.Name)
			}
		})
	}
	cpu, memory := func(c Container) float64 { return c.CPU.Seconds() }, func(c Container) float64 { return float64(c.Memory) }
	containers("container_cpu_usage_seconds_total", "Cumulative cpu time consumed by the container in core-seconds", "counter", cpu)
	containers("container_memory_working_set_bytes", "Current working set of the container in bytes", "gauge", memory)
	t.Metric("node_cpu_usage_seconds_total", "Cumulative cpu time consumed by the node in core-seconds", "counter", func(add func(float64, ...string)) { add(s.Node.CPU.Seconds()) })
	t.Metric("node_memory_working_set_bytes", "Current working set of the node in bytes", "gauge", func(add func(float64, ...string)) { add(float64(s.Node.Memory)) })
	pods("pod_cpu_usage_seconds_total", "Cumulative cpu time consumed by the pod in core-seconds", "counter", cpu)
	pods("pod_memory_working_set_bytes", "Current working set of the pod in bytes", "gauge", memory)
	return t
}
