package translate

import (
	"encoding/json"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// withKeys is a file whose service "a" has these keys, in YAML's flow style.
func withKeys(keys string) string { return "services:\n  a: {image: x, " + keys + "}\n" }

// siteWithDevices has a GPU on b and c, a stick on c, and /dev/net/tun on all peers.
func siteWithDevices() compose.Site {
	site, device := threePeers(), facts.File{Type: fs.ModeDevice | fs.ModeCharDevice}
	site.Paths = map[string]compose.HostPath{
		"/dev/dri":     {"a": {Type: fs.ModeDir, Empty: true}, "b": {Type: fs.ModeDir}, "c": {Type: fs.ModeDir}},
		"/dev/ttyUSB0": {"a": {}, "c": device},
		"/dev/net/tun": {"a": device, "b": device, "c": device},
	}
	site.Devices = map[string][]string{"nvidia.com/gpu=all": {"b"}, "nvidia.com/gpu=0": {"b"}, "nvidia.com/gpu=0:1": {"b"}}
	return site
}

func TestProcessKeeps(t *testing.T) {
	for keys, want := range map[string]string{
		``:                             `"docker":true,"rawSockets":true`,
		`user: "1000:100"`:             `"runAsUser":1000,"runAsGroup":100`,
		`user: "1000:"`:                `{"runAsUser":1000}`,
		`user: ":"`:                    `{"runAsUser":0}`,
		`user: "33:www-data"`:          `"user":"33:www-data"`,
		`group_add: [video, 993]`:      `"groups":["video","993"]`,
		`init: true, stop_signal: INT`: `"init":true,"stopSignal":"INT"`,
		`init: false`:                  `"terminationGracePeriodSeconds":10`,
		`stop_grace_period: 1m500ms`:   `"terminationGracePeriodSeconds":61`,
		`stop_grace_period: 0s`:        `"terminationGracePeriodSeconds":1,`,
		`shm_size: 1g`:                 `"shmSize":1073741824`,
		`tmpfs: [/run/, "/t:uid=5"]`:   `"tmpfs":{"/run":"","/t":"uid=5"}`,
		`read_only: true`:              `"readOnlyRootFilesystem":true`,
		`pid: host, ipc: host`:         `"hostPID":true,"hostIPC":true`,
		`uts: host`:                    `"hostUTS":true`,
		`pids_limit: 50, cpuset: 0-1`:  `"pidsLimit":50,"cpuset":"0-1"`,
		`runtime: runsc`:               `"runtimeClassName":"runsc"`,

		`mem_limit: 10m, memswap_limit: 11m`:                   `"swap":1048576`,
		`cap_add: [cap_net_admin], cap_drop: [NET_ADMIN, all]`: `{"add":["NET_ADMIN"],"drop":["ALL"]}`,
		`ulimits: {nproc: 9, memlock: {soft: -1, hard: -1}}`:   `{"memlock":{"soft":-1,"hard":-1},"nproc":{"soft":9,"hard":9}}`,
		`security_opt: ["no-new-privileges:true"]`:             `"allowPrivilegeEscalation":false`,
		`security_opt: ["seccomp:unconfined"]`:                 `"seccompProfile":{"type":"Unconfined"}`,
		`security_opt: ["seccomp=./p.json"]`:                   `"seccomp":"{\"defaultAction\":\"SCMP_ACT_ALLOW\"}"`,
		`security_opt: ["label=level:s0:c1", "label:disable"]`: `{"type":"spc_t","level":"s0:c1"}`,
		`sysctls: [net.ipv4.ip_forward=1]`:                     `"sysctls":{"net.ipv4.ip_forward":"1"}`,
		`sysctls: {net.ipv4.ip_unprivileged_port_start: 80}`:   `{"name":"net.ipv4.ip_unprivileged_port_start","value":"80"}`,

		`devices: ["/dev/dri/:/dev/dri"]`:             `"devices":[{"path":"/dev/dri"}]`,
		`devices: ["/dev/ttyUSB0:rw"]`:                `{"path":"/dev/ttyUSB0","permissions":"rw"}`,
		`devices: ["/dev/ttyUSB0:/dev/zigbee"]`:       `{"path":"/dev/ttyUSB0","target":"/dev/zigbee"}`,
		`devices: ["nvidia.com/gpu=0:1"]`:             `"cdiDevices":["nvidia.com/gpu=0:1"]`,
		`gpus: all, runtime: nvidia`:                  `"cdiDevices":["nvidia.com/gpu=all"]`,
		`runtime: nvidia`:                             `"cdiDevices":["nvidia.com/gpu=all"]`,
		`device_cgroup_rules: ["c 189:* rmw"]`:        `"deviceRules":["c 189:* rmw"]`,
		`gpus: [{driver: nvidia, device_ids: ["0"]}]`: `"cdiDevices":["nvidia.com/gpu=0"]`,

		`deploy: {resources: {reservations: {devices: [{count: 1, capabilities: [gpu]}]}}}`: `["nvidia.com/gpu=0"]`,
	} {
		o := translatedAt(t, siteWithDevices(), withKeys(keys), "p.json", `{ "defaultAction": "SCMP_ACT_ALLOW" }`)
		o.wantQuiet()
		have, err := json.Marshal([]any{o.options("a"), o.template("a").Spec})
		if err != nil || !strings.Contains(string(have), want) {
			t.Errorf("%s: %s is missing in %s (%v)", keys, want, have, err)
		}
	}
}

func TestProcessFindings(t *testing.T) {
	for _, tt := range []struct {
		keys     string
		severity compose.Severity
		key      string
		says     string
	}{
		{`user: "a b"`, compose.Refusal, "user", "a name or a number"},
		{`user: "4294967296"`, compose.Refusal, "user", "between 0 and"},
		{`stop_signal: STOPP`, compose.Refusal, "stop_signal", "SIGQUIT"},
		{`cap_add: [NET_ADMN]`, compose.Refusal, "cap_add", `did you mean "net_admin"`},
		{`ulimits: {nofile: {soft: 9, hard: 1}}`, compose.Refusal, "ulimits", "above the hard one"},
		{`tmpfs: ["/t:bind"]`, compose.Refusal, "tmpfs", `"bind" is not an option`},
		{`tmpfs: ["/t:noatime"]`, compose.Warning, "tmpfs", "noatime"},
		{`sysctls: {vm.max_map_count: 1}`, compose.Refusal, "sysctls", "/etc/sysctl.d"},
		{`sysctls: {net.core.somaxconn: 1}, network_mode: host`, compose.Refusal, "sysctls", "host's network"},
		{`security_opt: ["seccomp=none.json"]`, compose.Refusal, "security_opt", "none.json"},
		{`security_opt: [no-new-privileges], privileged: true`, compose.Warning, "security_opt", "privileged"},
		{`mem_limit: 20m, memswap_limit: 10m`, compose.Refusal, "memswap_limit", "together"},
		{`pid: hots`, compose.Refusal, "pid", `did you mean "host"`},
		{`runtime: io.containerd.wasmedge.v1`, compose.Refusal, "runtime", "RuntimeClass"},
		{`devices: [/dev/apex_0]`, compose.Refusal, "devices", `no peer has the device "/dev/apex_0"`},
		{`devices: [/dev/apex_0], privileged: true`, compose.Warning, "devices", "runs without it"},
		{`devices: [dri]`, compose.Refusal, "devices", "neither an absolute path nor a CDI name"},
		{`gpus: [{driver: amd}]`, compose.Refusal, "gpus", "amd.com/gpu=all"},
		{`devices: [/dev/dri]`, compose.Note, "devices", "pins the service to b, c"},
		{`devices: [/dev/ttyUSB0]`, compose.Note, "devices", "pins the service to c"},
	} {
		translatedAt(t, siteWithDevices(), withKeys(tt.keys)).wantFinding(tt.severity, "services.a."+tt.key, tt.says)
	}
}

func TestDevicesPin(t *testing.T) {
	const file = `devices: [/dev/dri, /dev/net/tun], gpus: all`
	affinity, _ := json.Marshal(translatedAt(t, siteWithDevices(), withKeys(file)).template("a").Spec.Affinity)
	if !strings.Contains(string(affinity), `"values":["b"]`) {
		t.Errorf("affinity %s, want b alone", affinity)
	}
	tunnel := translatedAt(t, siteWithDevices(), withKeys(`devices: [/dev/net/tun]`))
	if affinity := tunnel.template("a").Spec.Affinity; affinity != nil {
		t.Errorf("/dev/net/tun pins: %v", affinity)
	}
	needs := Needs(loaded(t, withKeys(file)))
	if !slices.Equal(needs.Paths, []string{"/dev/dri", "/dev/net/tun"}) ||
		!slices.Equal(needs.Devices, []string{"nvidia.com/gpu=all"}) {
		t.Errorf("needs %+v", needs)
	}
	unknown := translatedAt(t, compose.Site{Files: threePeers().Files}, withKeys(file))
	unknown.wantFinding(compose.Warning, "services.a.gpus", "not known which peers")
}

func TestProcessInConfinedNamespace(t *testing.T) {
	site := siteWithDevices()
	site.PodSecurity = "baseline"
	o := translatedAt(t, site, withKeys(`user: www, init: true, shm_size: 1g, ulimits: {nofile: 99}`))
	o.wantQuiet()
	if beyond := o.options("a").BeyondBaseline(); len(beyond) > 0 {
		t.Errorf("an ordinary service has %v", beyond)
	}
	o = translatedAt(t, site, withKeys(`devices: [/dev/dri], sysctls: [net.ipv4.ip_forward=1], ulimits: {memlock: -1}`))
	for _, key := range []string{"devices", "sysctls", "ulimits.memlock"} {
		o.wantFinding(compose.Refusal, "services.a."+key, `level "baseline"`)
	}
	site.RawSockets, site.WithoutTimeZone = true, true
	o = translatedAt(t, site, withKeys(`volumes: ["/etc/localtime:/etc/localtime:ro"]`))
	o.wantFinding(compose.Warning, "services.a.volumes", "set the variable TZ")
	if !o.options("a").Container("a").RawSockets {
		t.Error("a service lacks the raw sockets that its namespace allows")
	}
}

func TestProcessInOnePod(t *testing.T) {
	o := translated(t, `
services:
  a: {image: x, shm_size: 1g, ipc: shareable, stop_grace_period: 1m, sysctls: [net.core.somaxconn=1]}
  b: {image: x, ipc: "service:a", pid: "service:a"}
  c: {image: x, network_mode: "service:a", shm_size: 2g, sysctls: [net.core.somaxconn=2]}
`)
	o.wantFinding(compose.Refusal, "services.c.sysctls", "give both one value")
	spec := o.template("a").Spec
	if spec.ShareProcessNamespace == nil || *spec.TerminationGracePeriodSeconds != 60 {
		t.Errorf("the pod is %+v", spec)
	}
	for name, want := range map[string]struct{ mounts, size int64 }{"a": {1, 0}, "b": {1, 0}, "c": {0, 2 << 30}} {
		mounts, size := o.container(name).VolumeMounts, o.options(name).Container(name).ShmSize
		if int64(len(mounts)) != want.mounts || size != want.size {
			t.Errorf("%s has the mounts %v and shmSize %d", name, mounts, size)
		}
	}
}
