package podoptions

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
)

// problemsOf parses and validates options for a pod with the containers "a", "strict" (runAsNonRoot) and "fixed" (runAsUser).
func problemsOf(text string) string {
	o, err := Of(map[string]string{Annotation: text})
	if err != nil {
		return err.Error()
	}
	pod := &v1.PodSpec{HostIPC: true, Containers: []v1.Container{
		{Name: "a", VolumeMounts: []v1.VolumeMount{{MountPath: "/data/"}}},
		{Name: "strict", SecurityContext: &v1.SecurityContext{RunAsNonRoot: new(true)}},
		{Name: "fixed", SecurityContext: &v1.SecurityContext{RunAsUser: new(int64(5))}},
	}}
	if errs := o.Validate(nil, pod); len(errs) > 0 {
		return errs.ToAggregate().Error()
	}
	return ""
}

func TestValidateProcess(t *testing.T) {
	of := func(name, fields string) string { return fmt.Sprintf(`{"containers":{%q:{%s}}}`, name, fields) }
	for text, want := range map[string]string{
		`{}`:                               "",
		`{"containers":{"a":null}}`:        "",
		``:                                 "unexpected end",
		`{} {}`:                            "after top-level value",
		`{"Sysctls":{}}`:                   "unknown field",
		`{"hostUTS":true,"hostUTS":false}`: "duplicate field",
		`{"sysctls":{"net.ipv4.conf.all.src_valid_mark":"1"}}`: "",
		`{"sysctls":{"net.ipv4.conf.eth0.forwarding":"1"}}`:    `write "default"`,
		`{"sysctls":{"net.core/../../vm.x":"1"}}`:              "must be the name of a sysctl",
		`{"sysctls":{"vm.swappiness":"1"}}`:                    "no such setting",
		`{"sysctls":{"kernel.shmmax":"1"}}`:                    "host's IPC",
		`{"sysctls":{"net.core.somaxconn":"1\n2"}}`:            "one line",

		of("b", ``): "no such container",
		of("a", `"user":"www-data:33","groups":["video","9"],"umask":"0027","stopSignal":"sigrtmin+3"`): "",
		of("a", `"user":"-1"`):          "between 0 and",
		of("a", `"user":"a:b:c"`):       "a name or a number",
		of("strict", `"user":"5:adm"`):  "",
		of("strict", `"user":"00"`):     "runAsNonRoot",
		of("strict", `"user":"www"`):    "runAsNonRoot",
		of("fixed", `"user":"root"`):    "runAsUser",
		of("a", `"umask":"8"`):          "octal",
		of("a", `"stopSignal":"65"`):    "SIGQUIT",
		of("a", `"seccomp":"{}"`):       "defaultAction",
		of("a", `"cpuset":"0-2,5"`):     "",
		of("a", `"cpuset":"2-0"`):       "list CPUs",
		of("a", `"cpuset":"0-9999999"`): "list CPUs",
		of("a", `"oomScoreAdj":1001`):   "between",

		of("a", `"tmpfs":{"/t":"size=50%,mode=01777,uid=5,exec"}`):          "",
		of("a", `"tmpfs":{"/t":"size=1m;x"}`):                               "not an option",
		of("a", `"tmpfs":{"/t/..":""}`):                                     "clean absolute",
		of("a", `"tmpfs":{"/data":""}`):                                     "a volume is mounted there",
		of("a", `"ulimits":{"nofile":{"soft":1,"hard":-1}}`):                "",
		of("a", `"ulimits":{"nofile":{"soft":-1,"hard":1}}`):                "above the hard one",
		of("a", `"ulimits":{"files":{}}`):                                   "must be one of",
		of("a", `"devices":[{"path":"/dev/a:b","target":"/dev/c"}]`):        "",
		of("a", `"devices":[{"path":"/dev/a:b"}]`):                          "colon",
		of("a", `"devices":[{"path":"/dev/a","permissions":"rx"}]`):         "letters of rwm",
		of("a", `"cdiDevices":["/dev/a"]`):                                  "CDI name",
		of("a", `"cdiDevices":["a.com/gpu=0:1"],"deviceRules":["c 1:* r"]`): "",
		of("a", `"deviceRules":["c 1 r"]`):                                  "device numbers",
	} {
		if have := problemsOf(text); (have == "") != (want == "") || !strings.Contains(have, want) {
			t.Errorf("%s: %q, want %q", text, have, want)
		}
	}
}

func TestProcessBeyondBaseline(t *testing.T) {
	o := Options{Containers: map[string]*Container{"a": {Process: Process{
		Docker: true, User: "root", Init: true, ShmSize: 1, Devices: []Device{{Path: "/dev/a"}}, RawSockets: true,
		Limits: Limits{Ulimits: map[string]Ulimit{"nofile": {}, "rtprio": {}}, PidsLimit: 1},
	}}}}
	o.HostUTS = true
	want := []string{"hostUTS", "containers[a].devices", "containers[a].rawSockets", "containers[a].ulimits.rtprio"}
	if have := o.BeyondBaseline(); !slices.Equal(have, want) {
		t.Errorf("beyond baseline: %q, want %q", have, want)
	}
}

func TestExec(t *testing.T) {
	plain := []string{"sh", "-c", "id"}
	if e, command, err := CutExec(Exec{}.Command(plain)); e != nil || err != nil || !slices.Equal(command, plain) {
		t.Errorf("without options: %v %q %v", e, command, err)
	}
	want := Exec{User: "www:5", WorkDir: "/a b", Env: []string{`A="x"=y`}}
	e, command, err := CutExec(want.Command(plain))
	if err != nil || fmt.Sprint(*e) != fmt.Sprint(want) || !slices.Equal(command, plain) {
		t.Errorf("with options: %v %q %v", e, command, err)
	}
	for _, bad := range [][]string{
		want.Command(nil), {execPrefix + "{", "id"},
		Exec{User: "a b"}.Command(plain), Exec{WorkDir: "tmp"}.Command(plain), Exec{Env: []string{"A"}}.Command(plain),
	} {
		if _, _, err := CutExec(bad); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
}
