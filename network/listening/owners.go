package listening

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Owner is who has a socket.
type Owner struct {
	// Program is the name of a process, printable and never empty.
	Program string
	// Self: it is this process.
	Self bool
	// Container is the ID of the Podman container that the process is in; empty: none.
	Container string
}

// Owners returns the owner of each socket by its inode. It reads the open files of all processes until it has found
// them, which takes milliseconds. A socket of no process that can be seen is the kernel's, as those of WireGuard and NFS.
func Owners(sockets []Socket) map[uint64]Owner {
	owners, missing := map[uint64]Owner{}, map[string]uint64{}
	for _, s := range sockets {
		owners[s.Inode] = Owner{Program: "the kernel"}
		missing[fmt.Sprintf("socket:[%d]", s.Inode)] = s.Inode
	}
	if len(missing) == 0 {
		return owners
	}
	for _, pid := range append([]string{"self"}, namesIn("/proc")...) {
		if _, err := strconv.Atoi(pid); len(missing) == 0 || err != nil && pid != "self" {
			continue
		}
		for _, fd := range namesIn("/proc/" + pid + "/fd") {
			target, _ := os.Readlink("/proc/" + pid + "/fd/" + fd) // it may have been closed meanwhile
			if inode, ok := missing[target]; ok {
				owners[inode] = Owner{Program: programOf(pid), Self: pid == "self", Container: containerOf(pid)}
				delete(missing, target)
			}
		}
	}
	return owners
}

// namesIn lists a directory of /proc; nothing if its process has ended.
func namesIn(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// programOf is the name of a process. It chooses that itself, and the name ends up on terminals.
func programOf(pid string) string {
	raw, _ := os.ReadFile("/proc/" + pid + "/comm") // it may have ended meanwhile
	return cmp.Or(printable.Line(strings.TrimSpace(string(raw))), "process "+pid)
}

// containerGroup is in the path of a container's control group, with systemd and without.
var containerGroup = regexp.MustCompile(`/libpod-([0-9a-f]{64})`)

func containerOf(pid string) string {
	groups, _ := os.ReadFile("/proc/" + pid + "/cgroup") // it may have ended meanwhile
	if found := containerGroup.FindSubmatch(groups); found != nil {
		return string(found[1])
	}
	return ""
}
