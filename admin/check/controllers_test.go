package check

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/runtime"
)

func TestControllers(t *testing.T) {
	const heading = "Filename Type Size Used Priority\n"
	memory := runtime.Unenforced{Memory: true}
	for _, tt := range []struct {
		name  string
		u     runtime.Unenforced
		files map[string]string
		want  string
	}{
		{"all there", runtime.Unenforced{}, nil, "ok"},
		{"Raspberry Pi OS", memory, map[string]string{"proc/cmdline": "cgroup_disable=memory", "boot/firmware/cmdline.txt": "", "boot/cmdline.txt": ""},
			"warn add `cgroup_enable=memory cgroup_memory=1` to the end of the one line of /boot/firmware/cmdline.txt"},
		{"an older one", memory, map[string]string{"boot/cmdline.txt": ""}, "one line of /boot/cmdline.txt"},
		{"turned off by hand", memory, map[string]string{"proc/cmdline": "ro cgroup_disable=hugetlb,memory\n"}, "take cgroup_disable=hugetlb,memory out"},
		{"another is turned off", runtime.Unenforced{CPUShares: true, CPUQuota: true}, map[string]string{"proc/cmdline": "cgroup_disable=cpuset"}, "CONFIG_CFS_BANDWIDTH"},
		{"no swap to account", runtime.Unenforced{Swap: true}, map[string]string{"proc/swaps": heading}, "ok"},
		{"swap", runtime.Unenforced{Swap: true}, map[string]string{"proc/swaps": heading + "/swap file 1 0 -2\n"}, "swapaccount=1"},
		{"pids", runtime.Unenforced{Processes: true}, nil, "CONFIG_CGROUP_PIDS"},
	} {
		root := t.TempDir()
		for name, content := range tt.files {
			path := filepath.Join(root, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		all := controllers(tt.u, root)
		if len(all) != 1 || !strings.Contains(fmt.Sprint(all[0].Level, " ", all[0].Cure), tt.want) || (all[0].Level == OK) != (tt.want == "ok") {
			t.Errorf("%s: %+v, want %q", tt.name, all, tt.want)
		}
	}
}
