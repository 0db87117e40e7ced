package podman

import (
	"testing"

	"github.com/rundigitalplatform/rookery/runtime"
)

func TestCheckSysctls(t *testing.T) {
	own := runtime.SandboxSpec{}
	for _, tt := range []struct {
		name    string
		in      runtime.SandboxSpec
		allowed bool
	}{
		{"net.core.somaxconn", own, true},
		{"net.core.somaxconn", runtime.SandboxSpec{HostIPC: true, HostUTS: true}, true},
		{"net.core.somaxconn", runtime.SandboxSpec{HostNetwork: true}, false},
		{"kernel.shmmax", runtime.SandboxSpec{HostNetwork: true}, true},
		{"kernel.shmmax", runtime.SandboxSpec{HostIPC: true}, false},
		{"fs.mqueue.msg_max", own, true},
		{"fs.mqueue.msg_max", runtime.SandboxSpec{HostIPC: true}, false},
		{"kernel.domainname", own, true},
		{"kernel.domainname", runtime.SandboxSpec{HostUTS: true}, false},
		{"kernel.domainname", runtime.SandboxSpec{HostNetwork: true}, false},
		{"kernel.core_pattern", own, false},
		{"kernel.shm_rmid_forced=1+kernel.core_pattern", own, false},
		{"fs.file-max", own, false},
		{"vm.max_map_count", own, false},
		{"net./../kernel/core_pattern", own, false},
		{"net....kernel.core_pattern", own, false},
		{"", own, false},
	} {
		tt.in.Sysctls = map[string]string{tt.name: "1"}
		if err := checkSysctls(tt.in); (err == nil) != tt.allowed {
			t.Errorf("%+v: %v", tt.in, err)
		}
	}
}
