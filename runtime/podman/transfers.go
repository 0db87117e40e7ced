package podman

import (
	"fmt"
	"os"
	"strings"

	"github.com/rundigitalplatform/rookery/runtime"
)

// readTransfers reads the disk counters of a container. There are none if its control group has no I/O controller.
func (g *cgroups) readTransfers(to *runtime.Usage, at where, id string) error {
	if g.mounts.io == "" || at.io == "" {
		return nil
	}
	file, parse := "/blkio.throttle.io_service_bytes_recursive", transfersV1
	if g.v2 {
		file, parse = "/io.stat", transfersV2
	}
	data, err := os.ReadFile(g.of(g.mounts.io, at.io, id) + file)
	to.Transfers = parse(string(data))
	return ifThere(err)
}

// transfersV2 parses the lines of io.stat. It skips the line of a disk without counters.
func transfersV2(text string) (all []runtime.Transfer) {
	for line := range strings.Lines(text) {
		var t runtime.Transfer
		if _, err := fmt.Sscanf(line, "%d:%d rbytes=%d wbytes=%d", &t.Major, &t.Minor, &t.Read, &t.Written); err == nil {
			all = append(all, t)
		}
	}
	return all
}

// transfersV1 parses lines such as "8:0 Read 512". The line Write of a disk follows its line Read.
func transfersV1(text string) (all []runtime.Transfer) {
	var t runtime.Transfer
	for line := range strings.Lines(text) {
		if _, err := fmt.Sscanf(line, "%d:%d Read %d", &t.Major, &t.Minor, &t.Read); err == nil {
			continue
		}
		if _, err := fmt.Sscanf(line, "%d:%d Write %d", &t.Major, &t.Minor, &t.Written); err == nil {
			all = append(all, t)
		}
	}
	return all
}
