package dockerwire

import (
	"path"
	"time"
)

// StatsPath streams a [Sample] as JSON at once and then every [SampleInterval], until the container's run ends. It takes
// the query `container`, and the right to get pods/stats.
func StatsPath(namespace, pod string) string {
	return path.Join("/api/v1/namespaces", namespace, "pods", pod, "stats")
}

// SampleInterval is Docker's.
const SampleInterval = time.Second

// Sample has the counters of a container at one time, under Docker's names. The zero value is that of a container which
// does not run.
type Sample struct {
	Read     time.Time               `json:"read"`
	Pids     PidsStats               `json:"pids_stats"`
	Blkio    BlkioStats              `json:"blkio_stats"`
	CPU      CPUStats                `json:"cpu_stats"`
	Memory   MemoryStats             `json:"memory_stats"`
	Networks map[string]NetworkStats `json:"networks,omitzero"`
}

// PidsStats counts processes and threads.
type PidsStats struct {
	Current int64 `json:"current,omitzero"`
}

// BlkioStats has two entries for each disk that the container has used.
type BlkioStats struct {
	Bytes []BlkioEntry `json:"io_service_bytes_recursive"`
}

// BlkioEntry is the bytes of one operation, "read" or "write", on one disk.
type BlkioEntry struct {
	Major uint64 `json:"major"`
	Minor uint64 `json:"minor"`
	Op    string `json:"op"`
	Value uint64 `json:"value"`
}

// CPUStats has the CPU time of the container, and as System that of all cores of its machine, idle time included.
type CPUStats struct {
	Usage struct {
		Total time.Duration `json:"total_usage"`
	} `json:"cpu_usage"`
	System     time.Duration `json:"system_cpu_usage,omitzero"`
	Cores      int           `json:"online_cpus,omitzero"`
	Throttling struct {
		Periods   int64 `json:"periods"`
		Throttled int64 `json:"throttled_periods"`
	} `json:"throttling_data"`
}

// MemoryStats are in bytes. Usage includes the file cache, of which clients subtract Stats["inactive_file"]. Limit is
// the memory of the machine if the container has no limit.
type MemoryStats struct {
	Usage int64            `json:"usage,omitzero"`
	Stats map[string]int64 `json:"stats,omitzero"`
	Limit int64            `json:"limit,omitzero"`
}

// NetworkStats are the counters of one interface.
type NetworkStats struct {
	RxBytes   uint64 `json:"rx_bytes"`
	RxPackets uint64 `json:"rx_packets"`
	RxErrors  uint64 `json:"rx_errors"`
	RxDropped uint64 `json:"rx_dropped"`
	TxBytes   uint64 `json:"tx_bytes"`
	TxPackets uint64 `json:"tx_packets"`
	TxErrors  uint64 `json:"tx_errors"`
	TxDropped uint64 `json:"tx_dropped"`
}
