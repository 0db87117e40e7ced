package compose

// Owners says how the user namespace of a rootless container showed the owners of this machine's files.
type Owners struct{ Users, Groups IDMap }

// IDMap is as in /proc/PID/uid_map.
type IDMap []IDRange

// IDRange is Size IDs from Host on, which a container saw from Container on.
type IDRange struct{ Container, Host, Size int64 }

// Inside returns what a container saw of an ID of the machine. One that is in no range stays as it is.
func (m IDMap) Inside(host int) int {
	id := int64(uint32(host))
	for _, r := range m {
		if id >= r.Host && id < r.Host+r.Size {
			return int(r.Container + id - r.Host)
		}
	}
	return host
}
